/** Drives core/servers/contact.ts: feeds it with gossip's events, sends its probes, and lets calls wait for it. */
import type { Instant, Millis } from '../../../base/text/units.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import { isGone, type MemberEventKind, type SerfMember } from '../../../core/gossip/roster.ts'
import { Contact, type ContactEffect, type ContactInput } from '../../../core/servers/contact.ts'
import type { Action, ReadKind } from '../../../core/servers/contact-table.ts'
import { ELECTION_MS, POLL_MS } from '../../../core/servers/healing.ts'
import type { OutageEffect } from '../../../core/servers/outage.ts'
import { type Driven, drive } from '../../../host/drive.ts'
import type { Host } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { ServerStatus } from '../../../model/cluster/server-status.ts'
import type { CancelSignal } from '../../../model/rpc.ts'
import type { Pools } from '../../network/gossip/pools.ts'

export interface LocalServers {
  lan: Pools['lan']
  /** The preferred one comes first. */
  addresses(): string[]
  /** See `OwnServers`. */
  hasLive(): boolean
  /** When the server's present connection last delivered anything. */
  heardAt(address: string): Instant | undefined
  probe(address: string): Promise<ServerStatus | undefined>
}

type ContactHost = Pick<Host, 'now' | 'wake' | 'soon'>

export class ServerContact {
  readonly send: (input: ContactInput) => void
  readonly #host: ContactHost
  readonly #servers: LocalServers | undefined
  readonly #core: Contact
  readonly #driven: Driven<ContactInput>
  /** Each is aborted, and replaced, at the effect of its name. */
  readonly #signals = { healed: new Cancellation(), joined: new Cancellation() }
  #performOutage: ((effect: OutageEffect) => void) | undefined

  /** @param servers undefined on a server, which holds no calls */
  constructor(host: ContactHost, datacenter: string, servers?: LocalServers) {
    this.#host = host
    this.#servers = servers
    this.#core = new Contact(datacenter, {
      areAllGone: () => servers?.lan.serf.roster.servers().every(isGone) === true,
      hasLive: () => servers?.hasLive() === true,
      heardAt: () => (servers === undefined ? Number.NEGATIVE_INFINITY : lastHeardAt(servers)),
    })
    this.#driven = drive<ContactInput, ContactEffect>(this.#core, host, (effect) => this.#perform(effect))
    this.send = this.#driven.sendNow
  }

  /** Looks a read up in core/servers/contact-table.ts. @param datacenter the agent's own by default */
  actionFor<K extends ReadKind>(kind: K, datacenter?: string): Action<K> {
    return this.#core.actionFor(this.#host.now(), kind, datacenter)
  }

  isUnanswered(datacenter: string): boolean {
    return this.#core.is(this.#host.now(), 'unanswered', datacenter)
  }

  paceOf(datacenter: string): ReturnType<Contact['paceOf']> {
    return this.#core.paceOf(datacenter)
  }

  /** The probes of an outage are calls, and so are sent by a component that is built on the router. */
  onOutageEffect(perform: (effect: OutageEffect) => void): void {
    this.#performOutage = perform
  }

  onMember(event: MemberEventKind, { tags, foreign }: SerfMember): void {
    if (this.#servers === undefined || !isServer(tags)) return
    if (foreign !== undefined) this.send({ kind: 'server-foreign' })
    if (event === 'failed') this.send({ kind: 'server-failed' })
    if (event === 'join') this.send({ kind: 'server-joined' })
  }

  onSilence(): void {
    if (this.#servers !== undefined) this.send({ kind: 'server-silent' })
  }

  onResponse(): void {
    if (this.#core.awaitsResponse) this.send({ kind: 'server-responded' })
  }

  /** Call when a result of health arrives. @returns false if it may describe a partition */
  admitResult(): boolean {
    this.onResponse()
    return this.actionFor('result') === 'proceed'
  }

  /** @returns a promise to wait for, if the agent is changing its cluster */
  joining(): Promise<void> | undefined {
    if (this.actionFor('call') !== 'await-join') return undefined
    return sleep(this.#host, this.#core.changesUntil - this.#host.now(), this.#signals.joined)
  }

  async reconnected(): Promise<void> {
    const leftMs = this.#core.reconnectsUntil - this.#host.now()
    if (leftMs > 0) await sleep(this.#host, leftMs)
  }

  /** Resolves once the agent is not healing, the time is over, or the signal is aborted. */
  async healed(timeoutMs: Millis = ELECTION_MS + POLL_MS, signal?: CancelSignal): Promise<void> {
    if (!this.#core.is(this.#host.now(), 'healing')) return
    const either = new Cancellation()
    const unfollows = [either.follow(this.#signals.healed), either.follow(signal)]
    await sleep(this.#host, timeoutMs, either)
    for (const unfollow of unfollows) unfollow()
  }

  stop(): void {
    this.send({ kind: 'stop' })
    this.#driven.stop()
  }

  #perform(effect: ContactEffect): void {
    if ('datacenter' in effect) return this.#performOutage?.(effect)
    const servers = this.#servers!
    switch (effect.kind) {
      case 'check':
        for (const address of servers.addresses())
          void servers.probe(address).then((status) => status && this.onResponse())
        return this.send({ kind: 'checking' })
      case 'poll': {
        const [address] = servers.addresses()
        if (address === undefined) return
        const { polledAt } = effect
        return void servers.probe(address).then((status) => status && this.send({ kind: 'polled', polledAt, status }))
      }
      case 'reconnect':
        return servers.lan.reconnect()
      case 'healed':
      case 'joined': {
        const signal = this.#signals[effect.kind]
        this.#signals[effect.kind] = new Cancellation()
        return signal.abort()
      }
    }
  }
}

function lastHeardAt(servers: LocalServers): Instant {
  const times = servers.addresses().flatMap((address) => servers.heardAt(address) ?? [])
  return times.reduce((latest, at) => Math.max(latest, at), Number.NEGATIVE_INFINITY)
}
