/** Finds the leftmost-first match and its groups with a Pike VM. Its steps depend only on the pattern and the text. */
import { MatchBudgetError, type MatchMeter } from './budget.ts'
import {
  ALT,
  ASSERT,
  assertionsAt,
  CAPTURE,
  CLASS,
  classSteps,
  MATCH,
  NO_RUNE,
  NOP,
  type Program,
  runeAt,
} from './program.ts'

/** An instruction allocates here, so it counts as several steps of a search. */
const INSTRUCTION_STEPS = 6

/**
 * A thread's captures, the latest first. Threads share them, so that a step does not depend on the number of groups.
 */
interface Capture {
  slot: number
  at: number
  earlier: Capture | undefined
}

interface Thread {
  pc: number
  captures: Capture
}

/**
 * @returns the start and end of the match and of each group (-1 if unmatched), or undefined if there is no match
 * @throws MatchBudgetError
 */
export function findGroups(program: Program, text: string, meter: MatchMeter): number[] | undefined {
  const { ops, outs, args } = program
  const visitedAt = new Int32Array(ops.length).fill(-1)
  let threads: Thread[] = []
  let best: Capture | undefined
  for (let at = 0; ;) {
    const rune = runeAt(text, at)
    const assertions = assertionsAt(text, at, rune)
    if (best === undefined) threads.push({ pc: program.start, captures: { slot: 0, at, earlier: undefined } })
    // The thread with the highest priority is on top.
    const pending = threads.reverse()
    threads = []
    while (pending.length > 0) {
      let { pc, captures } = pending.pop()!
      meter.steps -= INSTRUCTION_STEPS
      for (; visitedAt[pc] !== at; pc = outs[pc]!) {
        visitedAt[pc] = at
        const op = ops[pc]!
        meter.steps -= INSTRUCTION_STEPS + (op === CLASS ? classSteps(rune) : 0)
        if (op === ALT) pending.push({ pc: args[pc]!, captures })
        else if (op === CAPTURE) captures = { slot: args[pc]!, at, earlier: captures }
        else if (op === ASSERT) {
          if ((args[pc]! & ~assertions) !== 0) break
        } else if (op === MATCH) {
          best = { slot: 1, at, earlier: captures }
          pending.length = 0
          break
        } else if (op !== NOP) {
          if (program.accepts(pc, rune)) threads.push({ pc: outs[pc]!, captures })
          break
        }
      }
    }
    if (meter.steps < 0) throw new MatchBudgetError()
    if (rune === NO_RUNE || (threads.length === 0 && (best !== undefined || program.anchored))) break
    at += rune > 0xffff ? 2 : 1
  }
  return best && offsetsOf(best, program.slots)
}

function offsetsOf(latest: Capture, slots: number): number[] {
  const offsets = new Array<number>(slots).fill(-1)
  for (let each: Capture | undefined = latest; each !== undefined; each = each.earlier) {
    if (offsets[each.slot] === -1) offsets[each.slot] = each.at
  }
  return offsets
}
