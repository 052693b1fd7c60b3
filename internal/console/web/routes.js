import { explorePage } from "./pages/explore/page.js";
import { healthPage, homePage } from "./pages/health.js";
import { aclsPage, nodesPage, partitionsPage, usersPage } from "./pages/log/cluster.js";
import { groupPage, groupsPage } from "./pages/log/groups.js";
import { topicPage, topicsPage } from "./pages/log/topics.js";
import { pipelinesPage } from "./pages/pipeline/list.js";
import { pipelinePage } from "./pages/pipeline/page.js";

/** The links in the masthead, by the first part of their path. */
export const sections = {
  health: "Health",
  pipelines: "Pipelines",
  topics: "Topics",
  explore: "Explore",
  groups: "Groups",
  cluster: "Cluster",
};

/** @type {Record<string, import("./lib/router.js").View>} */
export const routes = {
  "": homePage,
  health: healthPage,
  pipelines: pipelinesPage,
  "pipelines/:name": pipelinePage,
  topics: topicsPage,
  "topics/:topic": topicPage,
  "topics/:topic/:tab": topicPage,
  explore: explorePage,
  groups: groupsPage,
  "groups/:group": groupPage,
  cluster: nodesPage,
  "cluster/partitions": partitionsPage,
  "cluster/users": usersPage,
  "cluster/acls": aclsPage,
};
