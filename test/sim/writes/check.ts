/**
 * Searches for an order of a subject's operations that respects real time, and in which the sequential model gives the
 * same results. It is the search of src/sim/linearizable.ts, for a model that can only be replayed.
 */
import { methods } from '../../../src/core/methods/index.ts'
import { traitsOf } from '../../../src/model/method-traits.ts'
import { type Call, describe, NO_EFFECT, type Operation, REFUSED, UNKNOWN } from './history.ts'
import { Model } from './model.ts'

/** A history that is linearizable needs a few steps per operation. */
const STEPS_MAX = 10_000

/**
 * @param reads show all of the subject's state
 * @returns undefined if there is such an order; otherwise a report
 */
export function findViolation(history: readonly Operation[], reads: readonly Call[]): string | undefined {
  // At a dead end, the full search tries every order of the writes with an unknown outcome before it goes back. Few
  // histories need two of those in a row, so a narrower search may find an order for which the full one has no time.
  const report = searchOrder(history, reads, Number.POSITIVE_INFINITY)
  return report === undefined || searchOrder(history, reads, 1) === undefined ? undefined : report
}

function searchOrder(
  history: readonly Operation[],
  reads: readonly Call[],
  unknownInRowMax: number,
): string | undefined {
  const operations = history.filter(({ result }) => result !== NO_EFFECT).sort((a, b) => a.returned - b.returned)
  const known = operations.filter(({ result }) => result !== UNKNOWN)
  const unknown = operations.filter(({ result }) => result === UNKNOWN)
  const order: Operation[] = []
  const taken = new Set<Operation>()
  const visited = new Set<string>()
  let best = { order: [] as Operation[], left: known, expected: '' }
  let steps = 0
  /** The state after `order`; undefined after a step that had to be taken back. */
  let model: Model | undefined

  function current(): Model {
    if (model !== undefined) return model
    model = new Model()
    for (const operation of order) model.run(operation)
    return model
  }

  function search(unknownInRow = 0): boolean {
    const left = known.filter((operation) => !taken.has(operation))
    if (left.length === 0) return true
    const configuration = `${operations.map((each) => Number(taken.has(each))).join('')} ${current().fingerprint(reads)}`
    if (visited.has(configuration)) return false
    visited.add(configuration)
    const allowed = unknownInRow < unknownInRowMax ? [...left, ...unknown] : left
    const candidates = allowed.filter((each) => !taken.has(each) && each.invoked < left[0]!.returned)
    for (const operation of candidates) {
      if (operation.isAbandoned && order.some((later) => isAcknowledgedAfter(later, operation))) continue
      if (++steps > STEPS_MAX) return false
      const { version } = current()
      const result = current().run(operation)
      const hasWritten = current().version > version
      if (operation === left[0] && left.length < best.left.length) best = { order: [...order], left, expected: result }
      if (operation.result === UNKNOWN ? hasWritten : operation.result === result) {
        order.push(operation)
        taken.add(operation)
        if (search(operation.result === UNKNOWN ? unknownInRow + 1 : 0)) return true
        order.pop()
        taken.delete(operation)
        model = undefined
        // What changes nothing wherever it stands can go first in any valid order, so it needs no alternative.
        const isInert = methods[operation.method].kind === 'read' || result === REFUSED
        if (isInert && !operation.isReferenced) return false
      } else if (hasWritten || operation.isReferenced) model = undefined
    }
    return false
  }

  if (search()) return undefined
  return [
    steps > STEPS_MAX ? 'no order was found in time' : 'no order explains the results',
    'the end of the longest order:',
    ...best.order.slice(-8).map(describe),
    `cannot be followed by (the model gives the first ${best.expected}):`,
    ...best.left.slice(0, 5).map(describe),
    'unknown outcomes:',
    ...unknown.map(describe),
  ].join('\n    ')
}

/** No write is applied after a later write of the same agent has been acknowledged. */
function isAcknowledgedAfter(later: Operation, abandoned: Operation): boolean {
  const isWrite = traitsOf(later.method).retry === 'identified' && later.result.startsWith('ok')
  return isWrite && later.at === abandoned.at && later.invoked > abandoned.returned
}
