// A web worker that reports whether the browser reaches another console. Pages may connect only to their own origin;
// the server gives this file a wider policy. It sends no credentials, and cannot read the answer.

const PROBE_MS = 3000;

addEventListener("message", ({ data: base }) =>
  fetch(`${base}/livez`, {
    mode: "no-cors",
    credentials: "omit",
    cache: "no-store",
    signal: AbortSignal.timeout(PROBE_MS),
  }).then(
    () => postMessage(true),
    () => postMessage(false),
  ),
);
