/** A real store, journal and notifier with a manual clock. An election replaces the notifier, and so all its memory. */
import { aCheck, aService, makeCluster } from '../../../../test/support/cluster.ts'
import { Registry } from '../../../base/metrics/metrics.ts'
import { drain } from '../../../base/slices.ts'
import { copyState } from '../../../core/store/engine/copy.ts'
import type { RowsSnapshot } from '../../../core/store/engine/rows.ts'
import type { OutboundRequest, OutboundResponse } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import type { HistoryEvent } from '../../../model/catalog/history.ts'
import type { Destination } from '../../../model/catalog/notify.ts'
import { DAY_MS, journalRig } from './journal.testing.ts'
import { Notifier } from './notifier.ts'
import { recordCommits } from './recorder.ts'

export const URL = 'https://user:hunter22@chat.test/hook/T0PSECRET?access_token=abcdef123'
const OPS: Destination = {
  name: 'ops',
  url: URL,
  format: 'json',
  filter: '',
  stableMs: 30_000,
  tagChanges: false,
  secret: '',
  ca: '',
}

/** Status 0 is a failed connection. One that comes `afterMs` is accepted, unless the request has timed out by then. */
export type Reply = { status: number; body?: string; retryAfter?: string; afterMs?: number }
export const ACCEPTED: Reply = { status: 200, body: '{"errcode":0,"code":0}' }

export class NotifierRig {
  readonly history = journalRig()
  readonly advance = this.history.advance
  readonly cluster = makeCluster()
  readonly store = this.cluster.store
  readonly metrics = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
  readonly requests: (OutboundRequest & { reply: Reply })[] = []
  readonly destination: Destination
  respond: (request: OutboundRequest) => Reply = () => ACCEPTED
  canWrite = true
  notifier!: Notifier

  /** @param before fills the catalog before the destination exists */
  static async start(fields: Partial<Destination> = {}, before?: (rig: NotifierRig) => void): Promise<NotifierRig> {
    const rig = new NotifierRig(fields)
    await rig.history.start()
    const { host, journal } = rig.history
    const replica = { isCaughtUp: () => true, role: () => ({ leading: true, term: 1, leader: null }), onRole() {} }
    recordCommits({ host, store: rig.store, replica, journal, redact: (text) => text, disposables: { defer() {} } })
    before?.(rig)
    await rig.elect()
    return rig
  }

  constructor(fields: Partial<Destination>) {
    this.destination = { ...OPS, ...fields }
  }

  get status() {
    return this.notifier.statuses()[0]!
  }

  metric(name: string): number {
    const series = this.metrics.series().find((each) => each.name === name)
    return series?.kind === 'gauge' ? series.read() : (series?.total.sum ?? 0)
  }

  async elect(destinations = [this.destination]): Promise<void> {
    const { history, store, metrics } = this
    this.notifier?.stop()
    store.advance(store.applied + 1)
    this.notifier = new Notifier({
      host: { ...history.host, metrics, fetch: (request) => this.#fetch(request) },
      log: history.log,
      journal: history.journal,
      datacenter: 'dc1',
      store,
      canStore: () => true,
      propose: async (command) =>
        this.canWrite ? this.cluster.apply(command) : Promise.reject(new Error('disk full')),
    })
    await this.notifier.configure(destinations)
    this.notifier.start(1)
    await this.advance(0)
  }

  /** Registers an instance, or the node if `service` is "". @param checks statuses by the checks' IDs */
  set(
    service: string,
    checks: Record<string, string> = {},
    { Node = 'n1', Output = '', Type = '', Tags = [] as string[] } = {},
  ): void {
    const Checks = Object.entries(checks).map(([CheckID, Status]) =>
      aCheck({ CheckID, Name: CheckID, ServiceID: service, Status, Output, Type }),
    )
    const Service = service === '' ? null : aService({ ID: service, Service: service, Tags })
    this.cluster.call('Catalog.Register', { Node, Address: '10.0.0.1', Service, Checks })
  }

  remove(ServiceID: string, Node = 'n1'): void {
    this.cluster.call('Catalog.Deregister', { Node, ServiceID })
  }

  /** @param term a new one stands for a follower that becomes the leader right after the restore */
  async restore({ rows, applied }: { rows: RowsSnapshot; applied: number }, term = 1): Promise<void> {
    const { store, notifier } = this
    notifier.stop()
    notifier.rememberProgress()
    store.restore(Math.max(applied, store.applied) + 1, (txn) => drain(copyState(rows, rows.history(), txn)))
    notifier.start(term)
    await this.advance(0)
  }

  /** Deletes all events so far. */
  async trim(): Promise<void> {
    for (const retentionMs of [1, DAY_MS]) {
      await this.advance(2)
      this.history.journal.configure({ retentionMs, maxBytes: 1 << 30 })
    }
  }

  /** The events that were accepted since the last call, in the format `json`. */
  told(): string[] {
    const lineOf = ({ ServiceID, Node, Status, Type, Tags = [] }: HistoryEvent) =>
      `${ServiceID || Node} ${Status || Type} ${Tags}`.trim()
    return this.requests
      .splice(0)
      .flatMap(({ body, reply }) => (reply === ACCEPTED ? JSON.parse(body).Events.map(lineOf) : []))
  }

  async #fetch(request: OutboundRequest): Promise<OutboundResponse> {
    let reply = this.respond(request)
    if (reply.afterMs !== undefined) {
      await sleep(this.history.host, Math.min(reply.afterMs, request.timeoutMs!))
      reply = reply.afterMs < request.timeoutMs! ? ACCEPTED : { status: 0 }
    }
    const { status, body = '', retryAfter = '' } = reply
    this.requests.push({ ...request, reply })
    if (status === 0) throw new Error(`Post "${request.url}": dial tcp: connection refused`)
    return { status, reason: '', contentType: '', headers: { 'retry-after': retryAfter }, body: Buffer.from(body) }
  }
}
