/** The links in the masthead, by the first part of their path. */
export const sections = {
  pipelines: "Pipelines",
};

/** @type {Record<string, import("./lib/router.js").View>} */
export const routes = {};
