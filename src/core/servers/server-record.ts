/**
 * The one record of a server's health, and its classification into the facts from which server-rules.ts decides.
 * health.ts keeps a record for each address, and is the only one to change it.
 *
 * Gossip's entry and the state of the connection are read from their owners whenever a server is classified, since the
 * one also orders the servers, and the other changes with every byte.
 */
import { assert } from '../../base/assert.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { ServerStatus } from '../../model/cluster/server-status.ts'
import type { ServerInfo } from '../gossip/servers.ts'
import { ReadRate } from './read-rate.ts'

/** A server that falls silent twice within this time is demoted. One pause moves no agent. */
const SUSPECT_AGAIN_MS: Millis = 15_000
/** A connection with many calls in flight is never silent, however slow its path. The probes show that. */
const SLOW_PROBE_MS: Millis = 1_000
/** It outlasts a call's timeouts at the other servers. No call may come to notice a server's return. */
const LOST_MS: Millis = 30_000
/** If only large packets vanish on the way to the leader, each lookup succeeds and the next large write fails. */
export const SHUN_MS: Millis = 600_000
const VIEW_RATE_WINDOW_MS: Millis = 2_000
export const NEVER = Number.NEGATIVE_INFINITY

/** By the last probe. `link` and `lag` are the server's own report: it is cut off from its leader, or behind it. */
export type Verdict = 'unknown' | 'healthy' | 'slow' | 'link' | 'lag' | 'no response'

/** A connection to a server, as its watchdog sees it (host/net/watchdog.ts). */
export interface Link {
  /** False during the dial. */
  isOpen: boolean
  /** The dial waits for its handshake, and the server is not overdue with its notices. */
  isQueued: boolean
  isSuspect: boolean
  /** See `PathTiming.slowness`. */
  slowness: number
}

export interface ServerFacts {
  /** By gossip. */
  isFailed: boolean
  isRestarting: boolean

  /** By the watchdog's pings. */
  link: 'none' | 'dialing' | 'queued' | 'open' | 'silent-dial' | 'silent'
  /** It has a connection, whose path has been free of stalls. */
  isSteady: boolean
  wasSuspect: boolean

  /** By the probe. */
  verdict: Verdict
  /** The problem in its last status, also if a later probe has failed. */
  reported: ServerStatus['degraded']
  wasLastProbeSlow: boolean

  /** A recent call could not reach it, which gossip in the WAN takes most of a minute to notice. */
  wasLost: boolean

  /** By `Status.Leader`: it has confirmed that it leads, and has failed no call since. */
  leads: boolean
  /** Its connection went silent while it led. */
  isShunned: boolean
}

export class ServerRecord {
  /** When its connection last went silent. */
  suspectAt: Instant = NEVER

  verdict: Verdict = 'unknown'
  /** The last status that the server has reported. Its times remain valid bounds when a later probe fails. */
  status: ServerStatus | undefined
  isProbing = false
  /** When the last probe was sent, and when one last got a response. */
  probedAt: Instant = NEVER
  respondedAt: Instant = NEVER
  /** How many of the last probes in a row were slow. */
  slowProbes = 0

  /** When a call last could not reach it. */
  lostAt: Instant = NEVER
  leads = false
  shunnedAt: Instant = NEVER

  review: { state: 'resting'; until: Instant } | { state: 'judging'; server: ServerInfo } | { state: 'leaving' } = {
    state: 'resting',
    until: NEVER,
  }
  /** The reads of views since the last probe. */
  viewReads = 0
  readonly viewRate = new ReadRate(VIEW_RATE_WINDOW_MS)

  classify(now: Instant, { failed, restarting }: ServerInfo, link: Link | undefined): ServerFacts {
    return {
      isFailed: failed === true,
      isRestarting: restarting === true,
      link: stateOf(link),
      isSteady: link?.slowness === 1,
      wasSuspect: now - this.suspectAt < SUSPECT_AGAIN_MS,
      verdict: this.verdict,
      reported: this.status?.degraded ?? '',
      wasLastProbeSlow: this.slowProbes > 0,
      wasLost: now - this.lostAt < LOST_MS,
      leads: this.leads,
      isShunned: now - this.shunnedAt < SHUN_MS,
    }
  }

  /** An upper bound of the age of the server's state; infinite if it knows no leader or does not respond. */
  ageMs(now: Instant): Millis {
    const isSilent = this.verdict === 'no response' || this.suspectAt > this.respondedAt
    return !isSilent && this.status?.knownLeader ? now - this.status.freshAt : Number.POSITIVE_INFINITY
  }

  /** Whether a consumer that tolerates a probe of this age needs a new one. One that is in flight always counts. */
  needsProbe(now: Instant, toleratedMs: Millis): boolean {
    return !this.isProbing && now - this.probedAt >= toleratedMs
  }

  /**
   * @param status undefined if the server did not respond
   * @param link matters only after a slow probe
   */
  onProbed(now: Instant, status: ServerStatus | undefined, link: Link | undefined): void {
    this.isProbing = false
    if (status === undefined) {
      this.slowProbes = 0
      this.verdict = 'no response'
      return
    }
    this.status = status
    this.respondedAt = now
    this.slowProbes = now - status.sentAt >= SLOW_PROBE_MS ? this.slowProbes + 1 : 0
    // A path that stalls loses packets, as all paths may. One that is only long does not.
    const isFar = this.slowProbes > 1 && link?.slowness === 1
    this.verdict = status.degraded || (isFar ? 'slow' : 'healthy')
  }

  /**
   * What calls have shown outlasts the server's place in the list: a stray is unlisted only while others are reachable.
   * @returns the record of a server that is no longer listed; undefined if nothing needs to be remembered
   */
  unlisted(now: Instant): ServerRecord | undefined {
    const { lostAt, leads, shunnedAt } = this
    const isRemembered = leads || now < Math.max(lostAt + LOST_MS, shunnedAt + SHUN_MS)
    return isRemembered ? Object.assign(new ServerRecord(), { lostAt, leads, shunnedAt }) : undefined
  }

  check(): void {
    const { verdict, status, isProbing, review, slowProbes } = this
    assert(review.state !== 'judging' || isProbing, 'a server that is being judged has a probe in flight')
    assert(verdict !== 'slow' || slowProbes > 1, 'one slow probe does not make a server slow')
    if (verdict === 'no response') assert(slowProbes === 0, 'a failed probe ends a series of slow ones')
    else assert((verdict === 'unknown') === (status === undefined), 'a verdict rests on a status')
  }
}

function stateOf(link: Link | undefined): ServerFacts['link'] {
  if (link === undefined) return 'none'
  if (link.isSuspect) return link.isOpen ? 'silent' : 'silent-dial'
  if (link.isOpen) return 'open'
  return link.isQueued ? 'queued' : 'dialing'
}
