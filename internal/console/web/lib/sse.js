/**
 * Returns a parser of server-sent events, which takes the stream in pieces of any size. EventSource would do this
 * too, but it hides the status and the message of a refused request.
 * @param {(name: string, data: string) => void} onEvent
 * @returns {(piece: string) => void}
 */
export function eventParser(onEvent) {
  let rest = "";
  return (piece) => {
    const events = (rest + piece).split("\n\n");
    rest = events.pop() ?? "";
    for (const event of events) {
      const lines = event.split("\n");
      const data = field(lines, "data:");
      if (data.length) onEvent(field(lines, "event:")[0] ?? "message", data.join("\n"));
    }
  };
}

/** @param {string[]} lines @param {string} prefix */
function field(lines, prefix) {
  return lines.filter((line) => line.startsWith(prefix)).map((line) => line.slice(prefix.length).replace(/^ /, ""));
}
