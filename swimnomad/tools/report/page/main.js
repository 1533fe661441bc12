// Build the report from the record, which is embedded in the page as compressed text.
// Its figures, causes and sentences come from contents.py, and are embedded in the same way.

import { drawCloseCalls } from "./calls.js";
import { CHECK_OUTCOMES, outcomeOf, worstChecks, worstFirst } from "./checks.js";
import { OUTCOMES } from "./client_lanes.js";
import { Cursor } from "./cursor.js";
import { Curves } from "./curves.js";
import { html, withCode } from "./draw.js";
import { drawFlaps, markFlaps } from "./flaps.js";
import { drawIncidents, drawPeriods, markRecoveries } from "./incidents.js";
import { makeLongTable } from "./long_table.js";
import { Messages } from "./messages.js";
import { findMoments } from "./moments.js";
import { readRecord, visible } from "./record.js";
import { Sees } from "./sees.js";
import { closeCalls, findEpisodes, worstMoment } from "./story.js";
import { sentenceParts, showResultSummary } from "./result_summary.js";
import { makeTable } from "./table.js";
import { Timeline } from "./timeline.js";
import { clock, count, listed } from "./words.js";

const $ = (id) => document.getElementById(id);
const BACKENDS = {
  sim: "simulator",
  agents: "real agents",
  live: "real agents",
  hosts: "real agents on separate hosts",
  compose: "containers",
  attach: "attached cluster",
};

/** Parse a table of texts that page.py shares with the terminal. */
const textsOf = (json) => new Map(Object.entries(JSON.parse(json)));

async function unpack(words) {
  const packed = atob(words);
  const bytes = new Uint8Array(packed.length);
  for (let place = 0; place < bytes.length; place++) bytes[place] = packed.charCodeAt(place);
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(stream).json();
}

/** Return the outcome of the checks as { status, look, text }, or null if there is none. */
function outcome(run) {
  const checks =
    run.result?.checks?.map((check) => ({ ...check, outcome: outcomeOf(check) })) ?? run.checks;
  const worst = worstChecks(checks);
  const kind = worst[0]?.outcome;
  const total = count(checks.length, "check");
  if (kind === "failed" || kind === "unknown") {
    const names = listed([...new Set(worst.map(({ name }) => visible(name)))]);
    return { ...CHECK_OUTCOMES[kind], text: `${worst.length} of ${total} ${kind}: ${names}` };
  }
  if (run.isCutOff) {
    return { status: "INCOMPLETE", look: "bad", text: `the record stops at ${clock(run.end)}` };
  }
  return kind ? { ...CHECK_OUTCOMES.passed, text: `${total} passed` } : null;
}

function showHead(run, summary) {
  const { backend, seed, profile, description } = run.head;
  $("name").textContent = run.name;
  $("facts").textContent = [
    count(run.result?.nodes ?? run.nodes.length, "node"),
    BACKENDS[backend] ?? backend,
    profile && `profile ${profile}`,
    backend !== "agents" && (seed ?? null) !== null && `seed ${seed}`,
    clock(run.end, 1),
    run.unreadable && `${count(run.unreadable, "line")} of the record could not be read`,
  ]
    .filter(Boolean)
    .join(" · ");
  $("about").textContent = description ?? "";
  const checked = outcome(run);
  $("outcome").hidden = !checked;
  if (checked) {
    $("outcome").append(html("b", { class: checked.look }, checked.status), ` ${checked.text}`);
  }
  if (run.result?.headline) {
    showResultSummary($("summary"), run.result);
    return;
  }
  $("summary").replaceChildren(...sentenceParts(summary.join(" ")));
}

function drawFigures(figures) {
  const pair = ([name, value]) => html("div", {}, html("dt", {}, visible(name)), html("dd", {}, value));
  return html("dl", {}, figures.map(pair));
}

function drawOperations({ text, rows }) {
  const headings = ["Operation", "Total", ...OUTCOMES, "p50", "p99", "max"];
  const table = makeTable(
    headings,
    rows.map((cells) => ({ cells })),
  );
  return html("div", { class: "wide" }, html("p", {}, visible(text)), table);
}

/** Fill a section with what `draw()` returns, or hide it if it has no `items`. */
function showSection(id, items, draw) {
  $(id).hidden = !items.length;
  if (items.length) $(id).append(draw());
}

/** Show the time slider, its previous and next buttons, and the events at the selected time. */
function showMoment(run, cursor, moments) {
  const slider = $("moment");
  const reach = () => {
    slider.min = cursor.from;
    slider.max = cursor.to;
    slider.step = (cursor.to - cursor.from) / 2000;
    slider.value = cursor.at;
  };
  const tell = (at) => {
    slider.value = at;
    const near = moments.findLast((one) => one.at <= at + 0.0005);
    $("clock").textContent = clock(at);
    slider.setAttribute("aria-valuetext", clock(at));
    $("happens").textContent = near
      ? `${near.at < at - 0.1 ? `since ${clock(near.at)}: ` : ""}${near.text}`
      : "";
  };
  addEventListener("keydown", ({ key, target, ctrlKey, metaKey }) => {
    if (ctrlKey || metaKey || (target.matches("input, select") && target !== slider)) return;
    if (key === "+") cursor.zoomBy(2);
    if (key === "-") cursor.zoomBy(0.5);
    if (key === "0") cursor.showAll();
  });
  slider.addEventListener("input", () => cursor.moveTo(Number(slider.value)));
  $("before").addEventListener("click", () =>
    cursor.moveTo(moments.findLast(({ at }) => at < cursor.at - 0.001)?.at ?? 0),
  );
  $("after").addEventListener("click", () =>
    cursor.moveTo(moments.find(({ at }) => at > cursor.at + 0.001)?.at ?? cursor.end),
  );
  cursor.moved.push(tell);
  cursor.zoomed.push(reach);
  reach();
}

function showChecks(run) {
  $("checks").hidden = !run.checks.length;
  $("checks").append(
    makeTable(
      ["Check", "Result", "At", "Expected", "Measured"],
      worstFirst(run.checks).map(({ at, name, outcome: kind, expected, measured }) => ({
        isBad: kind === "failed",
        cells: [
          name,
          CHECK_OUTCOMES[kind].status,
          clock(at, 1),
          withCode(expected),
          withCode(measured),
        ],
      })),
    ),
  );
}

function showWarnings(run) {
  const counts = Object.entries(run.result?.warnings ?? {});
  const logLines = textsOf($("warnings").dataset.logLines);
  const rows = counts.map(([kind, number]) => ({
    cells: [visible(number), logLines.get(kind) ?? visible(kind)],
  }));
  showSection("warnings", rows, () => makeTable(["Count", "Log message"], rows));
}

function showLog(run) {
  const failure = run.result?.app_errors?.[0];
  if (failure) $("log").append(html("pre", {}, String(failure.traceback)));
  showSection("log", run.log, () =>
    makeLongTable(["Time", "Node", "Level", "Message"], run.log, ({ at, node, level, text }) => ({
      cells: [clock(at, 3), run.nodes[node]?.short ?? "", level, text],
    })),
  );
}

function showErrors(run) {
  $("errors").hidden = !run.errors.length;
  $("errors")
    .querySelector("ul")
    .append(
      ...run.errors
        .slice(0, 200)
        .map(({ at, node, text }) =>
          html("li", {}, `${clock(at)} ${run.nodes[node]?.short ?? ""}: ${text}`),
        ),
    );
}

function start(run, contents) {
  const { figures, lanes, incidents, flaps, operations } = contents;
  const episodes = findEpisodes(run);
  run.lanes = lanes;
  markRecoveries(run, incidents);
  markFlaps(run, flaps);
  const [closest] = closeCalls(episodes);
  if (closest?.failedAt === null && closest.refuted) closest.refuted.left = closest.calls[0]?.left;
  const worst = episodes.find(({ isLiving, failedAt }) => isLiving && failedAt !== null) ?? closest;
  const moments = findMoments(run, episodes, incidents);
  const cursor = new Cursor(run.end);
  const select = (at) => {
    cursor.moveTo(at);
    $("timeline").scrollIntoView({ behavior: "smooth" });
  };
  showHead(run, contents.summary);
  showSection("figures", figures, () => drawFigures(figures));
  showSection("faults", incidents, () => drawIncidents(incidents, select));
  showSection("periods", lanes, () => drawPeriods(lanes, select));
  showSection("flaps", flaps, () => drawFlaps(contents, select));
  showSection("operations", run.operations, () => drawOperations(operations));
  $("operations-key").hidden = !run.operations.length;
  showMoment(run, cursor, moments);
  const timeline = new Timeline(run, cursor);
  const sees = new Sees(run, cursor);
  const curves = new Curves(run, contents.detection);
  $("timeline").append(timeline.element);
  $("sees").append(sees.element);
  const messages = showMessages(run, episodes);
  $("calls").append(
    drawCloseCalls(run, episodes, contents.causes, (episode) => {
      cursor.moveTo(episode.from);
      const isShown = messages?.show(episode);
      $(isShown ? "messages" : "timeline").scrollIntoView({ behavior: "smooth" });
    }),
  );
  if (worst) messages?.show(worst);
  showChecks(run);
  showWarnings(run);
  showErrors(run);
  showLog(run);
  $("curves").append(curves.element);
  const draw = () => [timeline, sees, curves, messages].forEach((part) => part?.draw());
  drawAtEachWidth(draw);
  hideUnusedKeys(timeline);
  cursor.moveTo(worstMoment(run, worst?.from, worst?.to) ?? moments[0]?.at ?? 0);
}

/** Keep only the node conditions that occur in this run in the timeline's legend. */
function hideUnusedKeys(timeline) {
  for (const key of $("conditions-key").querySelectorAll("i")) {
    key.parentElement.hidden = !timeline.frame.querySelector(`.${key.className}`);
  }
}

function showMessages(run, episodes) {
  if (!run.messages.length) {
    const isLeftOut = $("record").dataset.leftOut === "messages";
    $("messages").hidden = !isLeftOut;
    if (isLeftOut)
      $("messages").append(
        html("p", {}, "Packets are omitted: they would make this page too large."),
      );
    return null;
  }
  const messages = new Messages(run, episodes);
  $("messages").append(messages.element);
  return messages;
}

function drawAtEachWidth(draw) {
  let width = 0;
  new ResizeObserver(() => {
    if (document.body.clientWidth === width) return;
    width = document.body.clientWidth;
    draw();
  }).observe(document.body);
  width = document.body.clientWidth;
  draw();
  const print = (isOnPaper) => () => {
    document.body.classList.toggle("on-paper", isOnPaper);
    draw();
  };
  addEventListener("beforeprint", print(true));
  addEventListener("afterprint", print(false));
}

try {
  const [contents] = await unpack($("contents").textContent);
  start(readRecord(await unpack($("record").textContent)), contents);
  document.body.dataset.state = "drawn";
} catch (error) {
  $("summary").textContent = `This page could not be drawn: ${error.message}`;
  document.body.dataset.state = "failed";
  throw error;
}
