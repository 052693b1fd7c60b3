// A web worker that reports whether the browser reaches another console. The log cannot tell: it lists a killed worker
// until its session expires, and knows nothing of the browser's network.
//
// Pages may connect only to their own origin, and the server gives this file alone a wider policy. That is safe because
// the file loads no other code, sends one GET without credentials or a referrer, and cannot read the answer. Its address
// is one that the server has checked, and to which the page would otherwise navigate.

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
