import { get, send, url } from "../../lib/api.js";
import { fill, h, set } from "../../lib/dom.js";
import { integer, plural } from "../../lib/format.js";
import { openDialog } from "../../ui/dialog.js";
import { field, select } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { difference, sentences, sum } from "./live.js";
import { targetFields } from "./target.js";

/** @import { Numeric } from "../../lib/json.js" */
/** @typedef {{topic: string, partition: number, prior: Numeric | null, new: Numeric}} Move */

const PIPELINE_WARNING =
  "These are a pipeline's positions: its next run skips records or reads them again. After a rewind, a pipeline " +
  "with state refuses to start without --drop-state or --moved-offsets";
const SHARE_WARNING =
  "A share group gets every record from the new offsets on, also those that it has finished out of order, which the " +
  "preview does not count";

/** @type {import("../../ui/table.js").Column<Move>[]} */
const COLUMNS = [
  { title: "Partition", text: (m) => `${m.topic}/${m.partition}`, grow: true },
  { title: "Before", text: (m) => integer(m.prior), numeric: true },
  { title: "After", text: (m) => integer(m.new), numeric: true },
  { title: "Effect", text: effect, numeric: true, optional: true },
];

/**
 * Opens the dialog that resets a group. Its button first gets a preview, and then sends that back unchanged.
 * A change of the form, or a refusal, discards the preview.
 * @param {import("./groups.js").Group} group @param {(partitions: number) => void} onDone
 */
export function openReset(group, onDone) {
  const path = ["groups", group.group, "reset"];
  const target = targetFields(
    "Move to",
    [
      ["start", "The start"],
      ["end", "The end"],
    ],
    "start",
  );
  const scope = scopeFields(group.partitions);
  const address = () => url(path, { to: target.value(), ...scope.value() });
  const preview = h("div", { class: "stack preview", "aria-live": "polite" });
  /** @type {Move[] | undefined} */
  let moves;

  /** @param {Move[]} [planned] */
  function show(planned) {
    moves = planned;
    fill(preview, moves && describe(moves));
    fill(dialog.submit, moves ? `Reset ${plural(moves.length, "partition")}` : "Preview");
    set(dialog.submit, { class: moves ? "danger solid" : "primary" });
    // Pressing Enter twice must not apply a reset unseen.
    if (moves) set(preview, { tabindex: -1 }).focus();
  }
  async function onSubmit() {
    if (moves) {
      const applied = await send("POST", url(path), { moves }).finally(show);
      return onDone(applied.moves.length);
    }
    const asked = address();
    const plan = await get(asked);
    if (asked === address()) show(plan.moves);
    return false;
  }
  const form = h("div", { class: "toolbar", oninput: () => show() }, target.fields, scope.fields);
  const dialog = openDialog({
    title: `Reset the offsets of ${group.group}`,
    body: [warning(group), form, preview],
    action: "Preview",
    onSubmit,
  });
  dialog.submit.addEventListener("click", (event) => event.detail > 1 && event.preventDefault()); // nor a double click
}

/** @param {import("./groups.js").GroupPartition[]} partitions */
function scopeFields(partitions) {
  const partition = set(select([["", "All"]]), { disabled: true });
  const topic = select([["", "All"], ...new Set(partitions.map((p) => p.topic))], "", (name) => {
    const numbers = partitions.filter((p) => p.topic === name).map((p) => new Option(String(p.partition)));
    fill(set(partition, { disabled: !name }), new Option("All", ""), numbers);
  });
  return {
    fields: [field("Topic", topic), field("Partition", partition)],
    value: () => ({ topic: topic.value, partition: partition.value }),
  };
}

/** @param {import("./groups.js").Group} group */
function warning({ members, pipeline, type }) {
  const advice = pipeline ? "Stop the pipeline and let its session expire" : "Stop its consumers";
  return sentences("warn", [
    ...(pipeline ? [PIPELINE_WARNING] : []),
    ...(type === "share" ? [SHARE_WARNING] : []),
    ...(members.length ? [`The group has ${plural(members.length, "member")}. ${advice} before a reset`] : []),
  ]);
}

/** @param {Move[]} moves */
function describe(moves) {
  const table = new Table({ label: "Preview", columns: COLUMNS, key: (m) => `${m.topic}/${m.partition}` });
  table.update(moves);
  const changes = moves.map((m) => difference(m.new, m.prior) ?? 0n);
  const reread = sum(changes.filter((n) => n < 0).map((n) => -n));
  const skipped = sum(changes.filter((n) => n > 0));
  const effects = [reread && `reread ${plural(reread, "record")}`, skipped && `skip ${plural(skipped, "record")}`];
  const text = effects.filter(Boolean).join(" and ") || "neither reread nor skip records";
  return [table.el, h("p", null, "The group would ", h("b", null, text), ". Nothing has changed yet.")];
}

/** @param {Move} move */
function effect(move) {
  const change = difference(move.new, move.prior);
  if (change === null) return "first commit";
  if (change === 0n) return "none";
  return change < 0 ? `rereads ${integer(-change)}` : `skips ${integer(change)}`;
}
