/**
 * Mutants of the Raft core and the on-disk log, each with one known bug. They are built from the real source by
 * replacing a snippet at load time, so the source has no test hooks. A mutant whose snippet is no longer in the source
 * fails to load, so that the list cannot silently go stale.
 */

import { readFileSync } from 'node:fs'
import { registerHooks, stripTypeScriptTypes } from 'node:module'
import { fileURLToPath } from 'node:url'
import type { makeRaft } from '../../../src/core/raft/raft.ts'
import type { openLog } from '../../../src/host/log/log.ts'
import { type Fault, LEADER } from '../../../src/sim/faults.ts'
import { RESTORES_EVERY } from '../../../src/sim/run.ts'

export interface Mutant {
  /** The bug, with a reference where there is one. */
  about: string
  /** First seed and stride of the search, if most seeds cannot trigger the bug. */
  seeds?: { from: number; step: number }
  /** Replaces each seed's random faults, for a bug that they rarely trigger. */
  faults?: Fault[]
  patches: Patch[]
}

interface Patch {
  file: string
  from: string
  to: string
}

/** A leader without a quorum does not step down. By itself that violates no invariant. */
const NEVER_STEPS_DOWN = { file: 'leader.ts', from: 'if (raft.now - contactAt > leaseMs)', to: 'if (raft.term < 0)' }

export const MUTANTS = {
  'vote-not-saved': {
    about: 'a vote is granted without being persisted, and is lost in a crash',
    patches: [
      {
        file: 'election.ts',
        from: 'raft.votedFor = candidate\n  raft.saveHardState()',
        to: 'raft.votedFor = candidate',
      },
    ],
  },
  'old-term-committed': {
    about: 'an entry of an earlier term counts as committed because a majority has it (paper, figure 8)',
    patches: [{ file: 'leader.ts', from: ' && log.termAt(reached) === raft.term)', to: ')' }],
  },
  'stale-lease': {
    about: 'a leader serves lease reads until it learns that it was deposed',
    patches: [
      { file: 'leader-state.ts', from: 'if (this.leaseBroken) return false', to: 'return true' },
      NEVER_STEPS_DOWN,
    ],
  },
  'acknowledged-before-durable': {
    about: 'a follower acknowledges entries that are not durable yet',
    patches: [
      { file: 'state.ts', from: 'if (!this.writes.waitsFor(index)) this.effects', to: 'if (index >= 0) this.effects' },
    ],
  },
  'committed-truncated': {
    about: 'a delayed append truncates later entries',
    patches: [
      {
        file: 'follower.ts',
        from: 'if (firstNew === entries.length) return undefined',
        to: 'if (firstNew === entries.length) { if (log.lastIndex > entries[firstNew - 1]!.index && entries[firstNew - 1]!.index >= raft.commitIndex) raft.truncate(entries[firstNew - 1]!.index + 1); return undefined }',
      },
    ],
  },
  'changes-at-once': {
    about: 'a configuration change starts before the previous one is committed',
    seeds: { from: 483, step: 1 },
    patches: [{ file: 'leader-requests.ts', from: 'raft.commitIndex >= configurations.latestIndex', to: 'true' }],
  },
  'any-log-elected': {
    about: 'a vote is granted to a candidate whose log is not up to date',
    patches: [
      {
        file: 'election.ts',
        from: 'if (!isUpToDate(raft, request) || raft.writes.failing) return false',
        to: 'if (raft.writes.failing) return false',
      },
    ],
  },
  'unverified-reads': {
    about: 'a consistent read does not wait for its heartbeat round to be confirmed',
    seeds: { from: 56, step: 1 },
    patches: [
      {
        file: 'leader-requests.ts',
        from: 'if (leaderState.verifyNow.length === 0 || !leaderState.roundConfirmed(raft.configurations.voters)) return',
        to: 'if (leaderState.verifyNow.length === 0) return',
      },
      NEVER_STEPS_DOWN,
    ],
  },
  'stale-timeout-now': {
    about: 'a TimeoutNow from an earlier term is obeyed, which breaks the lease of the current leader',
    // Every second: several transfers, then the leader is isolated while delayed copies of their requests still arrive.
    faults: [2000, 3000, 4000, 5000, 6000].flatMap((at): Fault[] => [
      ...[0, 100, 200, 300, 400].map((ms): Fault => ({ at: at + ms, kind: 'transfer' })),
      { at: at + 500, kind: 'isolate', server: LEADER },
      { at: at + 900, kind: 'heal' },
    ]),
    patches: [{ file: 'raft.ts', from: 'if (term !== null && term < raft.term) {', to: 'if (false) {' }],
  },
  'restored-read-too-soon': {
    about: 'a restored state is read before a quorum has it',
    seeds: { from: RESTORES_EVERY, step: RESTORES_EVERY },
    patches: [
      {
        file: 'leader-requests.ts',
        from: "leaderState.startIndex = raft.append('noop', NO_DATA, null)\n  for (const waiting of [leaderState.verifyNext, leaderState.verifyNow, leaderState.awaitingApply])\n    for (const request of waiting) request.index = leaderState.startIndex\n  leaderState.awaitingApply.push({ ticket, index: leaderState.startIndex })",
        to: "leaderState.awaitingApply.push({ ticket, index: raft.append('noop', NO_DATA, null) })",
      },
    ],
  },
  'lost-state-kept': {
    about: 'a server with a diverged state waits for a newer snapshot, even if none can exist',
    seeds: { from: RESTORES_EVERY, step: RESTORES_EVERY },
    patches: [
      {
        file: 'follower.ts',
        from: 'const diverged = raft.divergedInTerm === raft.term',
        to: 'const diverged = raft.term < 0',
      },
    ],
  },
  'majority-of-all': {
    about: 'half of the voters count as a majority',
    patches: [
      {
        file: 'quorum.ts',
        from: 'reached >= needed',
        to: 'reached >= values.length / 2',
      },
    ],
  },
} satisfies Record<string, Mutant>

export type MutantName = keyof typeof MUTANTS

export const LOG_MUTANTS = {
  'found-and-trusted': {
    about: 'the last write of a killed process is trusted after a restart, although it may not be durable',
    patches: [{ file: 'log.ts', from: 'await current.file.write(last.at, bytes)', to: '' }],
  },
  'rest-left-behind': {
    about: 'the remains of a torn write are not erased, so the next torn write looks like corruption',
    from: 103,
    patches: [{ file: 'log.ts', from: 'Buffer.alloc(dirtyUntil - last.at', to: 'Buffer.alloc(end - last.at' }],
  },
  'back-to-the-old': {
    about: 'after a failed write to a new segment the log continues in the old one, but a restart uses the new one',
    from: 52,
    patches: [{ file: 'log.ts', from: "this.current.retired ??= 'superseded'", to: '{}' }],
  },
  'tail-unchecked': {
    about: 'a log without its newest segments is accepted as complete',
    patches: [{ file: 'recover.ts', from: 'if (tail === undefined) {', to: 'if (true) {' }],
  },
  'marker-lags-term': {
    about: 'a new term is acknowledged before the tail marker records it',
    patches: [{ file: 'tail-marker.ts', from: ' || before.term !== tail.term', to: '' }],
  },
  'marker-lags-segment': {
    about: 'the first batch of a segment is acknowledged before the tail marker records it',
    patches: [{ file: 'tail-marker.ts', from: 'before?.segment !== tail.segment || before.term', to: 'before?.term' }],
  },
  'marker-ahead': {
    about: 'the tail marker names a batch before that is durable, so a crash raises a false alarm',
    patches: [
      {
        file: 'log.ts',
        from: 'await current.file.write(current.at, bytes)',
        to: 'await this.advanceTailMarker({ ...current, batch }); await current.file.write(current.at, bytes)',
      },
    ],
  },
  'half-a-batch': {
    about: 'the records of a batch are not atomic',
    patches: [{ file: 'batch.ts', from: 'more: n < bodies.length - 1', to: 'more: false' }],
  },
} satisfies Record<string, LogMutant>

export interface LogMutant {
  about: string
  /** First seed of the search. */
  from?: number
  patches: Patch[]
}

export type LogMutantName = keyof typeof LOG_MUTANTS

const FOLDERS = ['core/raft', 'host/log'].map((name) => new URL(`../../../src/${name}/`, import.meta.url).href)
const [RAFT, LOG] = FOLDERS
const PATCHES: Record<string, { patches: Patch[] }> = { ...MUTANTS, ...LOG_MUTANTS }
const MARK = 'mutant'

registerHooks({
  resolve(specifier, context, next) {
    const found = next(specifier, context)
    const mutant = context.parentURL === undefined ? null : new URL(context.parentURL).searchParams.get(MARK)
    // Modules in the mutated directory get the mutant's mark too; their other dependencies are shared.
    const own = FOLDERS.some((folder) => context.parentURL?.startsWith(folder) && found.url.startsWith(folder))
    return mutant !== null && own ? { ...found, url: `${found.url}?${MARK}=${mutant}` } : found
  },
  load(url, context, next) {
    const parsed = new URL(url)
    const name = parsed.searchParams.get(MARK)
    if (name === null) return next(url, context)
    parsed.search = ''
    let source = readFileSync(fileURLToPath(parsed), 'utf8')
    for (const { file, from, to } of PATCHES[name]!.patches) {
      if (!FOLDERS.includes(parsed.href.slice(0, -file.length)) || !parsed.href.endsWith(`/${file}`)) continue
      if (source.split(from).length !== 2)
        throw new Error(`mutant ${name}: its snippet does not occur exactly once in ${file}`)
      source = source.replace(from, () => to)
    }
    return { format: 'module', source: stripTypeScriptTypes(source), shortCircuit: true }
  },
})

/** Loads the Raft core with that bug. */
export async function mutantRaft(name: MutantName): Promise<typeof makeRaft> {
  const loaded: { makeRaft: typeof makeRaft } = await import(`${RAFT}raft.ts?${MARK}=${name}`)
  return loaded.makeRaft
}

/** Loads the log with that bug. */
export async function mutantLog(name: LogMutantName): Promise<typeof openLog> {
  const loaded: { openLog: typeof openLog } = await import(`${LOG}log.ts?${MARK}=${name}`)
  return loaded.openLog
}
