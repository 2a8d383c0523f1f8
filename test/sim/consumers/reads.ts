/** The HTTP reads of each subject, and what their responses mean. */
import type { Machine } from '../agents/machine.ts'
import type { Cluster } from './cluster.ts'
import { ITEMS, type Items, itemsIn, NO_ITEMS, type Subject } from './history.ts'

/** What a consumer believes. */
export type View = Items | 'denied' | 'unknown token'

export class Read {
  readonly subject: Subject
  /** Ends with a parameter, or with `?`. */
  readonly url: string
  /** The items that it returns. */
  readonly items: number[]
  readonly #decode: (body: string) => Items

  constructor(subject: Subject, url: string, items = ITEMS, decode = itemsIn) {
    this.#decode = decode
    this.subject = subject
    this.url = url
    this.items = items
  }

  /** @returns undefined for a temporary error */
  viewOf(status: number, body: string): View | undefined {
    if (status === 403) return body.includes('ACL not found') ? 'unknown token' : 'denied'
    if (status === 404) return NO_ITEMS
    return status === 200 ? this.#decode(body) : undefined
  }

  /** Reads from the leader of the primary datacenter. */
  async fresh(cluster: Cluster, at: Machine, token: string): Promise<View | undefined> {
    const { status, body } = await cluster.send(at, 'GET', `${this.url}&consistent`, '', token)
    return this.viewOf(status, String(body))
  }
}

function keysIn(body: string): Items {
  return itemsIn((JSON.parse(body) as { Value: string }[]).map(({ Value }) => atob(Value)).join(' '))
}

/** The view of a check, which shows no value. */
export const checkView = (isPassing: boolean): Items => NO_ITEMS.with(1, isPassing ? 'passing' : undefined)

export const READS = {
  kv: new Read('kv', '/v1/kv/app/?recurse', ITEMS, keysIn),
  key: new Read('kv', '/v1/kv/app/k0?', [0], keysIn),
  check: new Read('web', '/v1/health/node/n1?', [], (body) => checkView(body.includes('"passing"'))),
  web: new Read('web', '/v1/health/service/web?passing'),
  connect: new Read('web', '/v1/health/connect/web?passing'),
  config: new Read('config', '/v1/config/service-defaults?'),
}
