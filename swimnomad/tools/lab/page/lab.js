// Assembles the lab's page and feeds it the server's events.

import { Actions } from "./actions.js";
import { listCuts } from "./cuts.js";
import { html, withCode } from "./draw.js";
import { EventLog, describeCluster } from "./event_log.js";
import { Flights } from "./flights.js";
import { ActionHistory } from "./history.js";
import { Keys } from "./keys.js";
import { Lessons } from "./lessons.js";
import { NodeDetails } from "./node_details.js";
import { LiveMatrix, LiveTimeline } from "./panels.js";
import { visible } from "./record.js";
import { showResultSummary } from "./result_summary.js";
import { Ring } from "./ring.js";
import { Save } from "./save.js";
import { NodeSelection } from "./selection.js";
import { ask, listen, tell } from "./server.js";
import { Settings } from "./settings.js";
import { showCounts } from "./summary.js";
import { TimeControls } from "./time_controls.js";
import { count } from "./words.js";
import { World } from "./world.js";

const CHART_INTERVAL = 500; // ms between redraws of the timeline and the matrix
const CHART_BACKOFF = 8; // the interval is at least this many times the duration of a redraw
const RECONNECT_DELAY = 1000; // ms
const NOTICE_TIME = 10_000; // ms

const $ = (id) => document.getElementById(id);
const sleep = (ms) => new Promise((done) => setTimeout(done, ms));

let noticeTimer = null;
function warn(message) {
  $("notice").replaceChildren(...withCode(visible(message)));
  $("notice").hidden = !message;
  clearTimeout(noticeTimer);
  if (message) noticeTimer = setTimeout(() => warn(""), NOTICE_TIME);
}

/** Post a request. If the server rejects it, show the error and return null. */
async function act(path, value) {
  try {
    const answer = await tell(path, value);
    warn("");
    return answer;
  } catch (error) {
    warn(error.message);
    return null;
  }
}

const world = new World();
const selection = new NodeSelection();
const keys = new Keys();
const time = new TimeControls(world, keys, act);
const ring = new Ring(world, selection);
const flights = new Flights(world, ring);
const actions = new Actions(world, selection, keys, act);
const timeline = new LiveTimeline(world, (to) => {
  if (time.canRewind()) act("/api/back", { to });
});
const matrix = new LiveMatrix(world);
const settings = new Settings(world, $("settings"));
const save = new Save(world);
const confirmDiscard = (what) => save.confirmDiscard(what);
const lessons = new Lessons(world, $("lesson"), $("lessons"), act, confirmDiscard, point);
new NodeDetails(world, selection, $("details"));
new EventLog(world, $("log").querySelector("ol"));
new ActionHistory(world, $("history").querySelector("ol"), act);

function build() {
  keys.add("?", () => help.showModal());
  keys.list(["?"], "Show this help");
  const help = keys.makeHelp();
  const button = (label, onclick, id) => html("button", { type: "button", id, onclick }, label);
  const reset = async () => (await save.confirmDiscard("A reset")) && act("/api/reset");
  $("time").append(...time.element);
  $("menu").append(
    lessons.menu,
    button("Reset", reset, "reset"),
    settings.toggle,
    button("Save as scenario", () => save.open()),
    button("Help", () => help.showModal()),
  );
  $("watch").addEventListener("change", ({ target }) =>
    act("/api/watch", { packets: target.checked }),
  );
  $("stage").append(ring.picture, flights.canvas);
  $("actions").append(...actions.element);
  $("timeline").append(timeline.element);
  $("matrix").append(matrix.element);
}

/** Select nodes, and highlight parts of the page by their `data-part`. */
function point(parts, names) {
  const nodes = world.run.nodes.filter(({ name }) => names.includes(name));
  if (nodes.length) selection.set(nodes.map(({ number }) => number));
  const isOnSettings = parts.some((part) => part.startsWith("setting "));
  if (parts.length || $("settings").querySelector(".highlighted")) settings.setOpen(isOnSettings);
  ring.highlights = matrix.highlights = parts;
  drawCharts();
  for (const element of document.querySelectorAll("[data-part]")) {
    element.classList.toggle("highlighted", parts.includes(element.dataset.part));
  }
  $("log").querySelector("ol").scrollTop = $("details").scrollTop = 0;
  // On a narrow screen, the panels are stacked.
  document.querySelector(".highlighted")?.scrollIntoView({ block: "nearest" });
}

// --- drawing -------------------------------------------------------------------------------------

function drawRing() {
  const { clientWidth: width, clientHeight: height } = $("stage");
  if (!width || !height) return;
  ring.draw(width, height);
  flights.resize(width, height);
}

function showCluster() {
  const { run, now } = world;
  if (!run.nodes.length) return;
  if (ring.isDrawn()) ring.update();
  else drawRing();
  const state = describeCluster(run, now);
  if ($("state").textContent !== state) $("state").textContent = state; // ARIA live region
  actions.show();
}

let chartsTime = null; // simulated time that the charts show
function drawCharts() {
  chartsTime = world.now;
  timeline.refresh();
  matrix.draw();
}

let chartsDue = 0; // earliest time of the next redraw
function drawChartsIfDue(hasNews) {
  const start = performance.now();
  // While paused, redraw once immediately so that the charts show the current time.
  const isDue = world.isPaused ? hasNews || chartsTime !== world.now : start >= chartsDue;
  if (document.hidden || !isDue) return;
  chartsDue = Infinity;
  drawCharts();
  requestAnimationFrame(() =>
    setTimeout(() => {
      const now = performance.now();
      chartsDue = now + Math.max(CHART_INTERVAL, CHART_BACKOFF * (now - start));
    }),
  );
}

/** Hide the legend's entries for marks that are not on screen. */
function showLegend() {
  const marks = new Set([...ring.marks(), ...flights.marks()]);
  for (const entry of $("legend").querySelectorAll("span")) {
    entry.toggleAttribute("hidden", !marks.has(entry.dataset.mark ?? entry.firstChild.className));
  }
}

let lastFrame = performance.now();
function frame(now) {
  const seconds = Math.min((now - lastFrame) / 1000, 0.2);
  lastFrame = now;
  const at = world.tick(seconds);
  time.showClock(at);
  flights.draw(seconds, at);
  showLegend();
  requestAnimationFrame(frame);
}

function drawOnResize() {
  new ResizeObserver(() => {
    drawRing();
    drawCharts();
    settings.draw();
  }).observe($("stage"));
}

// --- the server ----------------------------------------------------------------------------------

let scenarioName = null;
let summary = null;
world.on(
  "begin",
  ({ head: { scenario, nodes, backend }, settings: { can_go_back: canReplay, has_serf: hasSerf } }) => {
    const isSameCluster = scenario === scenarioName;
    scenarioName = scenario;
    selection.set([...selection.numbers].filter((number) => isSameCluster && number < nodes));
    chartsDue = 0;
    const size = count(nodes, backend === "sim" ? "simulated node" : "real agent");
    $("about").textContent =
      scenario && scenario !== "lab" ? `${visible(scenario)}, ${size}` : size;
    $("user-kind").textContent = hasSerf ? "Serf" : "updates";
    $("reset").hidden = $("kinds").hidden = !canReplay;
  },
);
world.on("lines", ({ lines }) => {
  showCluster();
  if (summary && lines.length) showCounts($("counts"), summary, world);
  drawChartsIfDue(lines.length > 0);
});
world.on("partitions", ({ groups, cuts, is_split: isSplit }) => {
  Object.assign(ring, { groups, cuts, isSplit });
  $("cuts").replaceChildren(...listCuts(ring));
  drawRing();
});
world.on("summary", (latest) => {
  summary = latest;
  showCounts($("counts"), summary, world);
  showResultSummary($("sentences"), summary);
  if (summary.leaderless_periods?.length || summary.lanes.length) drawChartsIfDue(true);
});
world.on("progress", ({ share }) => {
  $("progress").hidden = share === null;
  $("progress").value = share ?? 0;
});
world.on("failed", ({ text }) => warn(text));

async function follow() {
  const [{ steps }] = await Promise.all([ask("/api/steps"), lessons.load()]);
  actions.setSteps(steps);
  for await (const event of listen("/api/events")) world.take(event);
}

build();
drawOnResize();
requestAnimationFrame(frame);
for (;;) {
  await follow().catch((error) => warn(`Cannot reach the lab's server: ${error.message}`));
  await sleep(RECONNECT_DELAY);
}
