package operator

// CostGrows is the rule of a plan's warning that a row costs more the more rows came before it. Lint shows such a
// warning only if the operator's input is endless, and not known to be small.
const CostGrows = "cost-grows"
