import { get } from "../../lib/api.js";
import { fill, h, set } from "../../lib/dom.js";
import { integer, NONE, plural, time } from "../../lib/format.js";
import { openDialog } from "../../ui/dialog.js";
import { field, select } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { groupURL, sentences, sum } from "./live.js";
import { targetFields } from "./target.js";

/** @import { Numeric } from "../../lib/json.js" */
/** @typedef {{reads: Numeric, rereads: Numeric, skips: Numeric, counted: boolean}} Effect */
/** @typedef {{topic: string, partition: number, prior: Numeric | null, new: Numeric, effect?: Effect}} Move */
/** @typedef {{moves: Move[], time?: string}} Plan */

const PIPELINE_WARNING =
  "These are a pipeline's positions: its next run skips records or reads them again. After a rewind, a pipeline " +
  "with state refuses to start without --drop-state or --moved-offsets";
const SHARE_WARNING =
  "A share group gets every record from the new offsets on, also those that it has finished out of order";

/** @type {import("../../ui/table.js").Column<Move>[]} */
const COLUMNS = [
  { title: "Partition", text: (m) => `${m.topic}/${m.partition}`, grow: true },
  { title: "Before", text: (m) => integer(m.prior), numeric: true },
  { title: "After", text: (m) => integer(m.new), numeric: true },
  { title: "To read", text: toRead, numeric: true },
];

/**
 * Opens the dialog that resets a group. Its button first gets a preview, and then sends that back unchanged.
 * A change of the form, or a refusal, discards the preview.
 * @param {import("./groups.js").Group} group @param {(partitions: number) => void} onDone
 */
export function openReset(group, onDone) {
  const target = targetFields(
    "Move to",
    [
      ["start", "The start"],
      ["end", "The end"],
    ],
    "start",
  );
  const scope = scopeFields(group.partitions);
  const address = () => groupURL(group.group, ["reset"], { to: target.value(), ...scope.value() });
  const preview = h("div", { class: "stack preview", "aria-live": "polite" });
  /** @type {Move[] | undefined} */
  let moves;

  /** @param {Plan} [plan] */
  function show(plan) {
    moves = plan?.moves;
    fill(preview, plan && describe(plan));
    fill(dialog.submit, moves ? `Reset ${plural(moves.length, "partition")}` : "Preview");
    set(dialog.submit, { class: moves ? "danger solid" : "primary" });
    // Pressing Enter twice must not apply a reset unseen.
    if (moves) set(preview, { tabindex: -1 }).focus();
  }
  /** @param {import("../../ui/dialog.js").Post} post */
  async function onSubmit(post) {
    if (moves) {
      const applied = await post(groupURL(group.group, ["reset"]), { moves }).finally(show);
      return onDone(applied.moves.length);
    }
    const asked = address();
    const plan = await get(asked);
    if (asked === address()) show(plan);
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

/** @param {Plan} plan */
function describe({ moves, time: at }) {
  const table = new Table({ label: "Preview", columns: COLUMNS, key: (m) => `${m.topic}/${m.partition}` });
  table.update(moves);
  /** @param {"reads" | "rereads" | "skips"} name */
  function records(name) {
    const total = sum(moves.map((m) => m.effect?.[name] ?? null));
    if (total === null) return "an unknown number of records";
    const exact = moves.every(({ effect }) => effect?.counted || effect?.[name] === 0);
    return total > 0 && `${exact ? "" : "at most "}${plural(total, "record")}`;
  }
  const [reads, rereads, skips] = [records("reads"), records("rereads"), records("skips")];
  const changes = [rereads && `reread ${rereads}`, skips && `skip ${skips}`].filter(Boolean).join(" and ");
  return [
    at !== undefined && h("p", null, "From ", h("b", null, `${time(at, true)} UTC`), " on:"),
    table.el,
    h(
      "p",
      null,
      "The group would have ",
      h("b", null, `${reads || "no records"} to read`),
      `. It would ${changes || "neither reread nor skip records"}. Nothing has changed yet.`,
    ),
  ];
}

/** @param {Move} move */
function toRead({ effect }) {
  if (!effect) return NONE;
  return `${effect.counted || effect.reads === 0 ? "" : "≤ "}${integer(effect.reads)}`;
}
