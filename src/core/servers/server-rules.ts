/**
 * What follows from a server's health (server-record.ts). Each question has its rows, of which the first that applies
 * decides, and the last always applies. health.ts asks the questions, and acts on the outcomes.
 */
import { type DecisionTable, decide } from '../../base/data/decision-table.ts'
import type { ServerFacts, Verdict } from './server-record.ts'

/** What some questions need to know besides the server's own facts. */
export interface Situation {
  /** The evidence that has just arrived. A watch is old if its caller needs a more recent age. */
  event?: 'probe' | 'silence' | 'old-watch' | 'new-stream'
  /** Whether a blocking query or stream waits for the server. */
  isWatched?: boolean
  /** Why another server is to be left. */
  leaving?: Verdict | 'silence'
}

const ALIVE = { isFailed: false, isRestarting: false } as const
const SILENT = ['silent', 'silent-dial'] as const
const NOT_OPEN_YET = ['none', 'dialing', 'queued'] as const

const RULES = {
  /** What does new evidence cause? Only a review moves watches, so a short loss of contact moves few agents. */
  reaction: [
    ['demote', { event: 'probe', verdict: 'no response' }],
    // Calls may have moved to another server, so that no old reply shows that the streams here lag.
    ['review', { event: 'probe', verdict: 'lag', isWatched: true }],
    // Its watches follow the calls, since a stream on a lossy path can stall for 10 s before it is replaced.
    ['demote-and-leave', { event: 'silence', wasSuspect: true, isWatched: true }],
    ['demote', { event: 'silence', wasSuspect: true }],
    // The watch of a lock may not have the time until the next poll.
    ['review', { event: 'old-watch', reported: 'link' }],
    ['review', { event: 'new-stream', reported: ['link', 'lag'] }],
    ['none', {}],
  ],

  /** Where does it stand for the next call? Servers of the same place keep the order of gossip's list. */
  place: [
    ['usual', { ...ALIVE, link: ['open', 'none', 'dialing'] }],
    ['last', { isFailed: true }],
    // An agent waits only for a connection that it needs.
    ['after-a-working-one', { ...ALIVE, link: 'queued' }],
    // A hedged read goes further down the list, and no event would move it on from a server that is already suspect.
    ['later', {}],
  ],

  /** Does it spare the agent the wait for a handshake at another server? */
  connection: [
    ['working', { ...ALIVE, link: 'open', reported: '' }],
    ['queued', { link: 'queued' }],
    ['none', {}],
  ],

  /** May the watches of a server that is being left move to it? */
  refuge: [
    ['never', { isFailed: true }],
    ['never', { leaving: 'silence', isSteady: false }],
    ['first', { wasSuspect: false }],
    // A leader that keeps falling silent makes its followers lag, and is no better than they are.
    ['never', { leaving: ['silence', 'lag'] }],
    ['last-resort', {}],
  ],

  /** Having just been probed, is it better than that server? In an election none is, so no agent moves. */
  comparison: [
    ['better', { verdict: 'healthy', wasLastProbeSlow: false }],
    ['no-better', { leaving: ['slow', 'silence'] }],
    ['better', { verdict: ['healthy', 'slow'] }],
    ['no-better', {}],
  ],

  /** Why may its open connection be silent? Loss stalls a path before it silences it, and a firewall does not. */
  silence: [
    ['sudden', { link: 'silent', isSteady: true }],
    ['loss', { link: 'silent' }],
    ['none', {}],
  ],

  /** Does it count when the servers of another datacenter disagree on their data (gossip/stray-servers.ts)? */
  reach: [
    ['unreachable', { link: SILENT }],
    ['unreachable', { link: NOT_OPEN_YET, wasLost: true }],
    ['reachable', {}],
  ],

  /** Another server has named it as the leader. Is it asked to confirm that? */
  namedLeader: [
    ['confirm', { isFailed: false, isShunned: false }],
    ['ignore', {}],
  ],

  /** Does a busy agent send it the calls that only the leader can serve? */
  leaderCalls: [
    ['direct', { leads: true, isFailed: false, link: ['open', ...NOT_OPEN_YET] }],
    ['forwarded', {}],
  ],
} as const satisfies Record<string, DecisionTable<string, ServerFacts & Situation>>

export type Question = keyof typeof RULES
export type Outcome<Q extends Question> = (typeof RULES)[Q][number][0]

export function decideOn<Q extends Question>(question: Q, facts: ServerFacts & Situation): Outcome<Q> {
  return decide(RULES[question] as DecisionTable<Outcome<Q>, ServerFacts & Situation>, facts)!
}

/** A dial whose server has said that the handshake must wait (agent/network/rpc/queued-dial.ts). */
export interface QueuedDial {
  /** Whether anything but probes and blocking queries waits for it. */
  hasCalls: boolean
  isWatched: boolean
  /** The best `connection` to another server of the datacenter. */
  elsewhere: Outcome<'connection'>
}

/** `ignore`: the notice does not end the silence, so the calls turn to another server. */
export type DialAction = 'wait' | 'ignore' | 'give-up'

const DIAL_RULES: DecisionTable<DialAction, QueuedDial> = [
  ['ignore', { hasCalls: true, elsewhere: 'working' }],
  ['give-up', { hasCalls: false, isWatched: false, elsewhere: ['working', 'queued'] }],
]

export function decideOnDial(dial: QueuedDial): DialAction {
  return decide(DIAL_RULES, dial) ?? 'wait'
}
