// Actions on this agent: link faults, force-leave and leave. Each asks for confirmation.

import { Refused, order } from "./api.js";
import { html } from "./draw.js";
import { put } from "./members.js";
import { visible } from "./record.js";
import { makeTable } from "./table.js";
import { listed, span } from "./words.js";

const PATH = "/v1/swimnomad/faults";
const FAULTS = [
  {
    name: "cut-off",
    label: "Partition",
    text: (others) => `Block all traffic between this agent and ${others}.`,
    make: () => ({ blocked: true }),
  },
  {
    name: "loss",
    label: "Drop packets",
    text: (others) => `Drop some of the UDP packets between this agent and ${others}.`,
    amount: { label: "Loss rate (%)", value: 30, max: 100 },
    make: (percent) => ({ loss: percent / 100 }),
  },
  {
    name: "delay",
    label: "Delay",
    text: (others) => `Delay all traffic between this agent and ${others}, in both directions.`,
    amount: { label: "Delay (ms)", value: 200, max: 60_000 },
    make: (ms) => ({ latency: { a: ms / 1000 } }),
  },
  {
    name: "udp",
    label: "Block UDP",
    text: (others) => `Block UDP between this agent and ${others}. TCP is not affected.`,
    make: () => ({ blocked: true, transport: "udp" }),
  },
];

/** Ask for confirmation. Resolve to the entered amount or true, or to null if cancelled. */
function confirmed(label, words, amount) {
  const input = amount
    ? html("input", { type: "number", min: 1, max: amount.max, value: amount.value, required: true })
    : null;
  return new Promise((done) => {
    const finish = (answer) => {
      dialog.remove();
      done(answer);
    };
    const onsubmit = (event) => {
      event.preventDefault();
      finish(input ? input.valueAsNumber : true);
    };
    const dialog = html(
      "dialog",
      { "aria-label": label, onclose: () => finish(null) }, // the Escape key
      html(
        "form",
        { method: "dialog", onsubmit },
        html("h3", {}, label),
        html("p", {}, visible(words)),
        input && html("p", {}, html("label", {}, `${amount.label} `, input)),
        html(
          "p",
          { class: "tools" },
          html("button", {}, label),
          html("button", { type: "button", onclick: () => finish(null) }, "Cancel"),
        ),
      ),
    );
    document.body.append(dialog);
    dialog.showModal();
  });
}

function effectOf(fault) {
  const { transport, blocked, loss, latency, direction } = fault;
  const others = ["burst", "duplicate", "reorder", "corrupt", "mtu"].filter((one) => fault[one]);
  const parts = [
    blocked && "blocked",
    loss && `loss ${Number((loss * 100).toPrecision(3))}%`,
    latency && (latency.kind === "constant" ? `delay ${span(latency.a)}` : `${latency.kind} delay`),
    ...others,
  ].filter(Boolean);
  const traffic = transport === "both" ? "" : `${transport.toUpperCase()} `;
  return `${traffic}${parts.join(", ") || "no effect"}${direction === "both" ? "" : `, ${direction} only`}`;
}

export class Faults {
  /** `changed()` is called after each action. */
  constructor(place, changed) {
    this.member = null; // the peer that faults apply to; null for all peers
    this.others = "";
    this.buttons = html("p", { class: "tools" });
    this.trouble = html("p", { class: "bad", role: "status" });
    this.isUnanswered = false; // whether `trouble` is about a request without a response
    this.list = html("div");
    this.changed = changed;
    place.append(this.buttons, this.trouble, this.list);
  }

  /** Show the actions for the links to `member`, or to all peers if it is null. */
  show(faults, member, members) {
    // Faults apply to a host, and several agents may share one address.
    const names = members.filter(({ host }) => host === member?.host).map(({ name }) => name);
    this.member = member;
    this.others = member ? listed(names) : "all other members";
    const buttons = FAULTS.map((kind) => this.button(kind.label, () => this.breakLink(kind)));
    if (!member) buttons.push(this.button("Leave", leave));
    else if (member.status === "failed") {
      buttons.push(this.button("Force leave", () => forceLeave(this.member.name)));
    }
    // Buttons may outlive a change of member, so they look up their target when clicked.
    put(this.buttons, html("span", { class: "tools" }, buttons));
    const nameOf = (host) => members.find((one) => one.host === host)?.name ?? host;
    put(this.list, this.inForce(Object.entries(faults), nameOf));
  }

  /** Remove the error of an action that found the agent unreachable. */
  noteReconnection() {
    if (this.isUnanswered) this.trouble.textContent = "";
  }

  button(label, act) {
    const onclick = async () => {
      this.trouble.textContent = "";
      await act().catch((error) => {
        this.isUnanswered = !(error instanceof Refused);
        const problem = this.isUnanswered ? "the agent did not answer" : error.message;
        this.trouble.textContent = visible(`${label}: ${problem}`);
      });
      this.changed();
    };
    return html("button", { type: "button", onclick }, label);
  }

  async breakLink({ name, label, text, amount, make }) {
    const { member, others } = this;
    const given = await confirmed(label, text(others), amount);
    if (given === null) return;
    const path = `${PATH}/${encodeURIComponent(member ? `${name}-${member.host}` : name)}`;
    await order("PUT", path, { ...make(given), hosts: member ? [member.host] : [] });
  }

  inForce(faults, nameOf) {
    if (!faults.length) return html("p", { class: "faint" }, "No active link faults.");
    const rows = faults.map(([name, fault]) => ({
      cells: [
        visible(name),
        effectOf(fault),
        visible(listed(fault.hosts.map(nameOf)) || "all"),
        this.button("Remove", () => order("DELETE", `${PATH}/${encodeURIComponent(name)}`)),
      ],
    }));
    return makeTable(["Fault", "Effect", "Peers", ""], rows);
  }
}

async function leave() {
  const words = "This agent will leave the cluster and stop. It does not restart automatically.";
  if (await confirmed("Leave", words)) await order("PUT", "/v1/swimnomad/leave");
}

async function forceLeave(name) {
  const words = `All members will mark ${name} as left and stop trying to reconnect to it.`;
  if (!(await confirmed("Force leave", words))) return;
  await order("PUT", `/v1/agent/force-leave?node=${encodeURIComponent(name)}`);
}
