/** Checks for servers whose state has conflicted with their leader's. */
import { SET_ASIDE_FAILED, SET_ASIDE_REMEDY } from '../../../model/cluster/set-aside.ts'
import { type Check, reportsOf } from '../facts.ts'

/** A failure that lasts is logged again within this time. */
const CURRENT_MS = 60_000
const COMMON = { Check: 'set-aside', Manual: 'guides/recovery.md#a-state-that-was-set-aside' }

export const setAsideStates: Check = function* (facts) {
  for (const { name, report } of reportsOf(facts)) {
    const failure = report.Log.find(({ Message, AgeMs }) => Message === SET_ASIDE_FAILED && AgeMs < CURRENT_MS)
    if (failure !== undefined) {
      yield {
        Severity: 'critical',
        ...COMMON,
        Summary: `The state of ${name} conflicts with its leader's, and cannot be set aside.`,
        Evidence: [failure.Fields.error ?? ''],
        Remedy: 'It keeps its state, and does not follow the leader. Free disk space, but keep its data directory.',
        explains: [name],
      }
    }
    if (report.SetAside !== undefined) {
      yield {
        Severity: 'warning',
        ...COMMON,
        Summary: `${name} has set aside a state that conflicted with its leader's, so data may be missing.`,
        Evidence: report.SetAside,
        Remedy: `${SET_ASIDE_REMEDY}.`,
      }
    }
  }
}
