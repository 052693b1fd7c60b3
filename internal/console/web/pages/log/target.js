import { h, set } from "../../lib/dom.js";
import { time } from "../../lib/format.js";
import { field, select } from "../../ui/parts.js";

/**
 * Returns the fields that choose a place in a partition. Their value is what `group seek --to` takes.
 * @param {string} label
 * @param {string[][]} ends the options "start" and "end", each with its text
 * @param {string} initial
 */
export function targetFields(label, ends, initial) {
  const initialKind = /^(start|end)$/.test(initial) ? initial : /^\d+$/.test(initial) ? "offset" : "time";
  const kind = select([...ends, ["offset", "An offset"], ["time", "A time"]], initialKind, reveal);
  const inputs = {
    offset: h("input", { name: "offset", inputmode: "numeric", pattern: "[\\d\\s]+", size: 12, value: "0" }),
    time: h("input", { name: "time", size: 27, value: time(Date.now() - 3_600_000) }),
  };
  const fields = { offset: field("Offset", inputs.offset), time: field("Time (UTC), or -15m", inputs.time) };
  if (initialKind === "offset" || initialKind === "time") inputs[initialKind].value = initial.replace(/^@/, "");

  function reveal() {
    for (const name of /** @type {const} */ (["offset", "time"])) {
      fields[name].hidden = kind.value !== name;
      set(inputs[name], { required: true, disabled: kind.value !== name });
    }
  }
  // Offsets and times can be pasted as the console prints them. The @ keeps Unix time from passing for an offset.
  function value() {
    if (kind.value === "offset") return inputs.offset.value.replace(/\s/g, "");
    return kind.value === "time" ? inputs.time.value.trim().replace(/^(?=\d+$)/, "@") : kind.value;
  }
  reveal();
  return { fields: [field(label, set(kind, { name: "target" })), fields.offset, fields.time], value };
}
