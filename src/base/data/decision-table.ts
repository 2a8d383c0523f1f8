/** Decisions as tables: each row names an outcome, and the facts under which it applies. */

/** A row ignores the facts that it omits. A list stands for any of its values. */
export type Condition<Facts> = { [Fact in keyof Facts]?: Facts[Fact] | readonly Facts[Fact][] }
export type DecisionTable<Outcome, Facts> = readonly (readonly [Outcome, Condition<Facts>])[]

/** @returns the outcome of the first row that applies */
export function decide<Outcome, Facts>(table: DecisionTable<Outcome, Facts>, facts: Facts): Outcome | undefined {
  // A client agent looks each server up for every call, so this creates no closure or iterator.
  for (let i = 0; i < table.length; i++) if (holds(table[i]![1], facts)) return table[i]![0]
  return undefined
}

function holds<Facts>(condition: Condition<Facts>, facts: Facts): boolean {
  for (const fact in condition) {
    const wanted: unknown = condition[fact]
    if (Array.isArray(wanted) ? !wanted.includes(facts[fact]) : wanted !== facts[fact]) return false
  }
  return true
}
