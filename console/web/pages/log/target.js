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
    time: h("input", { name: "time", size: 22, value: time(Date.now() - 3_600_000) }),
  };
  const fields = { offset: field("Offset", inputs.offset), time: field("Time (UTC), or -15m", inputs.time) };
  if (initialKind === "offset" || initialKind === "time") inputs[initialKind].value = initial;

  function reveal() {
    for (const name of /** @type {const} */ (["offset", "time"])) {
      fields[name].hidden = kind.value !== name;
      set(inputs[name], { required: true, disabled: kind.value !== name });
    }
  }
  // Offsets and times can be pasted as the console prints them.
  function value() {
    if (kind.value === "offset") return inputs.offset.value.replace(/\s/g, "");
    if (kind.value !== "time") return kind.value;
    const text = inputs.time.value.trim();
    if (/^\d+$/.test(text)) return new Date(Number(text)).toJSON() ?? `${text} ms`; // it must not pass for an offset
    const [, day, minute = "00:00", second = ":00"] =
      text.match(/^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d)(:[\d.]+)?)?$/) ?? [];
    return day ? `${day}T${minute}${second}Z` : text;
  }
  reveal();
  return { fields: [field(label, set(kind, { name: "target" })), fields.offset, fields.time], value };
}
