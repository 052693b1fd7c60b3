// Sequelize, which sets its time zone as an interval, and asks for the types of ranges when it connects.
const { DataTypes, Op, Sequelize } = require("sequelize");

const { PGDATABASE, PGUSER, PGHOST, PGPORT } = process.env;
const db = new Sequelize(PGDATABASE, PGUSER, null, { dialect: "postgres", host: PGHOST, port: PGPORT, logging: false });
const columns = { id: { type: DataTypes.BIGINT, primaryKey: true }, city: DataTypes.TEXT, amount: DataTypes.DECIMAL, at: DataTypes.DATE };
const Sale = db.define("sale", columns, { tableName: "sales", timestamps: false });

function check(name, ...lines) {
  console.log("==", name);
  for (const line of lines) console.log(JSON.stringify(line));
}

async function main() {
  await db.authenticate();
  check("rows", ...(await Sale.findAll({ where: { at: { [Op.lt]: new Date("2026-01-01T04:00Z") } }, order: ["id"] })));
  check("one row", await Sale.findByPk(7));
  check("aggregates", await Sale.count(), await Sale.sum("amount", { where: { city: "Oslo" } }));
  const described = await db.getQueryInterface().describeTable("things", { schema: "shop" });
  check("describeTable", ...Object.keys(described).sort().map((name) => [name, described[name].type, described[name].primaryKey]));
  await db.close();
}

main();
