// What the status topic says about a pipeline, and the button that pauses and resumes it.

import { url } from "../../lib/api.js";
import { h, setText } from "../../lib/dom.js";
import { openDialog } from "../../ui/dialog.js";
import { button, field, notice } from "../../ui/parts.js";
import { isOver } from "./model.js";
import { lossText, moment, sentence, withCode } from "./status.js";

/** @import { Pipeline } from "./model.js" */
/** @typedef {NonNullable<Pipeline["pause"]>} Pause */

const MAX_REASON = 200;

/** Returns one button for both, so that the focus stays on it when the state changes. */
export function pauseButton() {
  /** @type {Pipeline} */
  let now;
  const paused = () => Boolean(now.pause) || now.state === "paused";
  const el = button("", () => (paused() ? askResume(now.name, now.pause) : askPause(now.name)));
  return {
    el,
    /** @param {Pipeline} pipeline */
    update(pipeline) {
      now = pipeline;
      el.hidden = isOver(now) && !paused();
      setText(el, paused() ? "Resume pipeline…" : "Pause pipeline…");
    },
  };
}

/** @param {string} name */
function askPause(name) {
  const reason = h("input", { maxlength: MAX_REASON, autocomplete: "off" });
  const effect =
    "All its workers commit what they have read, and stop reading. Input waits at its sources for as long as they retain it.";
  openDialog({
    title: `Pause ${name}`,
    body: [h("p", null, effect), field("Reason", reason, "Shown with your name to whoever finds it paused.")],
    action: "Pause",
    onSubmit: (post) => post(url(["pipelines", name, "pause"]), { reason: reason.value }),
  });
}

/** @param {string} name @param {Pause} [pause] */
export function askResume(name, pause) {
  openDialog({
    title: `Resume ${name}`,
    body: [pause && h("p", null, pausedBy(pause)), h("p", null, "Its workers continue from the last commit.")],
    action: "Resume",
    onSubmit: (post) => post(url(["pipelines", name, "resume"])),
  });
}

/** @param {Pause} pause */
function pausedBy({ by, reason, at, held }) {
  const why = [by && ` by ${by}`, at && " at ", at && moment(at), reason ? `: ${reason}` : "."];
  return held ? ["Held", ...why, reason && ".", " If that command has ended, repeat it."] : ["Paused", ...why];
}

/** @param {Pipeline} pipeline */
export function factsLine({ state, since, version, workers = [] }) {
  const builds = [...new Set(workers.map((w) => w.build).filter(Boolean))].join(", ");
  return h(
    "span",
    { class: "muted" },
    since && [{ lost: "last seen ", running: "started " }[state] ?? "since ", moment(since)],
    since && version && " · ",
    version && ["version ", h("code", null, version)],
    builds && [" · build ", h("code", null, builds)],
  );
}

/**
 * Returns who has paused the pipeline, what it has suspended or lost, what holds its results, how far a release
 * has come, and its last error unless the page shows that already.
 * @param {Pipeline} pipeline
 */
export function reportNotices(pipeline) {
  const { state, local, pause, error, last_error: last } = pipeline;
  const pending = state !== "paused" && !isOver(pipeline) && h("p", null, "Its workers have not stopped yet.");
  const paused = pause && notice("info", pausedBy(pause), pending);
  const losses = (pipeline.losses ?? []).map((loss) => notice(loss.serious ? "warn" : "idle", lossText(loss)));
  const suspended = (pipeline.suspended_tables ?? []).map((table) => notice("warn", table.text));
  const delays = (pipeline.delays ?? []).map((delay) => notice(delay.stalled ? "warn" : "idle", sentence(delay.text)));
  const empty = (pipeline.empty_topics ?? []).map((topic) => notice("warn", sentence(topic.text)));
  const migrations = (pipeline.migrations ?? []).map((m) =>
    notice(m.state === "failed" ? "warn" : "idle", sentence(m.text)),
  );
  const builds = pipeline.mixed_builds && notice("warn", sentence(pipeline.mixed_builds));
  const standing = [paused, builds, ...suspended, ...losses, ...empty, ...delays, ...migrations];
  if (!last?.text || (local && last.text === error)) return standing;
  const tone = state === "failed" ? "bad" : last.refused || state === "retrying" ? "warn" : "idle";
  const otherwise = tone === "idle" ? "An earlier error" : "Last error";
  const unstarted = "A new worker or version could not start";
  const what = state === "failed" ? "The pipeline failed" : last.refused ? unstarted : otherwise;
  return [
    ...standing,
    notice(
      tone,
      h("b", null, what),
      last.at && [" at ", moment(last.at)],
      last.worker && `, worker ${last.worker}`,
      h("p", { class: tone === "idle" ? "mono past" : "mono" }, withCode(last.text)),
    ),
  ];
}
