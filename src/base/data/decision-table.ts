/** Decisions as tables: each row names an outcome, and the facts under which it applies. */

/** A row ignores the facts that it omits. A list stands for any of its values. */
export type Condition<Facts> = { [Fact in keyof Facts]?: Facts[Fact] | readonly Facts[Fact][] }
export type DecisionTable<Outcome, Facts> = readonly (readonly [Outcome, Condition<Facts>])[]

/** @returns the outcome of the first row that applies */
export function decide<Outcome, Facts>(table: DecisionTable<Outcome, Facts>, facts: Facts): Outcome | undefined {
  return table.find(([, condition]) => holds(condition, facts))?.[0]
}

function holds<Facts>(condition: Condition<Facts>, facts: Facts): boolean {
  for (const fact in condition) {
    const wanted: unknown = condition[fact]
    if (Array.isArray(wanted) ? !wanted.includes(facts[fact]) : wanted !== facts[fact]) return false
  }
  return true
}
