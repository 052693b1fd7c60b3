import { server, url } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { yamlText } from "../../lib/quote.js";
import { offerCopy } from "../../ui/dialog.js";
import { button } from "../../ui/parts.js";

/**
 * Returns a line that tells how Prometheus reads a table.
 * @param {string} pipeline @param {string} table @param {string[]} metrics
 */
export function scrapeHelp(pipeline, table, metrics) {
  const path = ["pipelines", pipeline, "metrics"];
  const lines = [
    "scrape_configs:",
    `  - job_name: ${yamlText(`${pipeline}_${table}`)}`,
    `    metrics_path: /${url(path)}`,
    `    params: {table: [${yamlText(table)}]}`,
    location.protocol === "https:" && "    scheme: https",
    server.needsLogin && "    authorization: {credentials_file: /etc/prometheus/millrace-token}",
    `    static_configs: [{targets: [${yamlText(location.host)}]}]`,
  ];
  const hint = [
    "Add this to prometheus.yml, with every worker among the targets.",
    server.needsLogin && " The credentials file holds a token of --admin-token-file.",
  ];
  return h(
    "div",
    { class: "toolbar" },
    button("Scrape configuration…", () =>
      offerCopy("Scrape configuration", `${lines.filter(Boolean).join("\n")}\n`, hint),
    ),
    h(
      "p",
      { class: "muted" },
      "Prometheus reads this table as ",
      h("a", { class: "mono", href: url(path, { table }) }, metrics.join(", ")),
    ),
  );
}
