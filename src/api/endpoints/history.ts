/** The history of the catalog, and its notifications. A Proconsul extension. */
import type { HistoryPage, HistoryStatus } from '../../model/catalog/history.ts'
import { type Caller, expectOk, type ReadOptions, type Reply, type RequestOptions } from '../transport/client.ts'

export type { DestinationStatus, HistoryEvent, HistoryPage, HistoryStatus } from '../../model/catalog/history.ts'

export interface HistoryFilters {
  /** Also selects the events of the nodes on which the service ran at the time. */
  service?: string
  serviceId?: string
  node?: string
  /** Selects what was imported from this peer, instead of the datacenter's own catalog. */
  peer?: string
  /** An RFC 3339 time, or an age such as "12h" or "7d". */
  since?: string
  until?: string
  /** The `After` of a page, the ID of an event, or "0" for the start. Without it, the page has the latest events. */
  after?: string
  /** The `Before` of a page, or the ID of an event. */
  before?: string
  /** From 1 to 1,000. Default: 100. */
  limit?: number
}

export interface History {
  /** Returns one page of events. With `index`, it waits for the next event. */
  list(options?: ReadOptions & HistoryFilters): Promise<Reply<HistoryPage>>
  /** The size of the leader's history, and the state of its notifications. */
  status(options?: ReadOptions): Promise<HistoryStatus>
  /**
   * Has the leader send a sample to a destination.
   * @throws ApiError with the status 404 if it has none of that name, and 424 if the sample was not accepted
   */
  testNotification(name: string, options?: RequestOptions): Promise<void>
}

export function makeHistory(caller: Caller): History {
  return {
    list(options) {
      const { service, serviceId, node, peer, since, until, after, before, limit } = options ?? {}
      const parameters = { service, 'service-id': serviceId, node, peer, since, until, after, before, limit }
      return caller.read('/v1/history', options, parameters)
    },
    status: async (options) => (await caller.read<HistoryStatus>('/v1/operator/history', options)).value,
    async testNotification(name, options) {
      expectOk(await caller.send('POST', `/v1/operator/notify-test/${encodeURIComponent(name)}`, options))
    },
  }
}
