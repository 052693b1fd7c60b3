package connector

// ChangesOption is the option with which a topic source asks for the changes in a table's topic.
const ChangesOption = "changes"
