/** Consumers of the HTTP API, which behave as its reference tells clients to. */
import type { Millis } from '../../../src/base/text/units.ts'
import { bodyOf, type Response } from '../agents/machine.ts'
import { ROOT } from './cluster.ts'
import type { Consumer } from './consumer.ts'
import { type Items, NO_ITEMS } from './history.ts'
import { checkView } from './reads.ts'

export const RETRY_MS: Millis = 500
/** Often enough for a client agent to keep a view of the read. */
export const POLL_MS: Millis = 400

/**
 * A loop of blocking queries. With an unchanged token none times out during a run, so a change that does not wake it
 * stays missed. A change of permissions raises no index: one that falls between two queries shows only at the timeout.
 */
export const blocking = (parameters: string) => async (consumer: Consumer) => {
  const { cluster } = consumer
  const { read, token } = consumer.spec
  for (let index = 0; ;) {
    const response = await consumer.request(`${read.url}${parameters}&index=${index}&wait=${token.isFixed ? 600 : 15}s`)
    const view = read.viewOf(response.status, String(await bodyOf(response)))
    consumer.see(view)
    if (typeof view === 'object' && cluster.world.now > token.changedAt + RETRY_MS) {
      index = Number(response.header('x-consul-index'))
      continue
    }
    // A restarted server refuses a valid token until it has replayed its log. The refusal has replaced the result.
    if (!token.isFixed || view === 'unknown token') index = 0
    await cluster.sleep(RETRY_MS)
  }
}

export const polling = (parameters: string) => async (consumer: Consumer) => {
  const { read } = consumer.spec
  for (;;) {
    const response = await consumer.request(read.url + parameters)
    consumer.see(read.viewOf(response.status, String(await bodyOf(response))))
    await consumer.cluster.sleep(POLL_MS)
  }
}

interface ServerEvent {
  event?: string
  id?: string
  data?: string
}

async function* eventsOf({ chunks }: Response): AsyncGenerator<ServerEvent> {
  let text = ''
  for await (const chunk of chunks) {
    const blocks = (text + String(chunk)).split('\n\n')
    text = blocks.pop()!
    for (const block of blocks) {
      const event: ServerEvent = Object.fromEntries([...block.matchAll(/^(\w+): ?(.*)$/gm)].map((m) => [m[1], m[2]]))
      if (event.data !== undefined) yield event
    }
  }
}

/** Reconnects as a browser does. */
export async function eventStream(consumer: Consumer): Promise<void> {
  const { read, token } = consumer.spec
  for (let lastId = ''; ; await consumer.cluster.sleep(RETRY_MS)) {
    const resume = token.isFixed && { 'last-event-id': lastId }
    const response = await consumer.request(read.url, { accept: 'text/event-stream', ...resume })
    if (response.status === 403) consumer.see('denied')
    for await (const { event, id, data } of eventsOf(response)) {
      if (event !== 'failure') consumer.see(read.viewOf(event === 'not-found' ? 404 : 200, data!))
      lastId = id ?? lastId
    }
  }
}

/** Mirrors the keys from the change feed, and starts again from a list when the feed is gone. */
export const changeFeed = (parameters: string) => async (consumer: Consumer) => {
  const { read } = consumer.spec
  let mirror: Items = NO_ITEMS
  for (let position: string | undefined; ; await consumer.cluster.sleep(RETRY_MS)) {
    const start = position === undefined ? '' : `after=${position}${parameters}`
    const response = await consumer.request(`/v1/kv-changes/app/?${start}`)
    if (response.status === 403) consumer.see('denied')
    if (response.status === 403 || response.status === 410) position = undefined
    for await (const { event, id, data } of eventsOf(response)) {
      if (event === 'failure') break
      if (event === 'gone') position = undefined
      else if (position === undefined) {
        const list = await consumer.request(read.url)
        const view = read.viewOf(list.status, String(await bodyOf(list)))
        if (typeof view !== 'object') break
        mirror = view
        position = String(Math.max(Number(id), Number(list.header('x-consul-index'))))
        consumer.see(mirror)
        break
      } else position = id
      if (event !== undefined) continue
      const { Key, Value, Deleted } = JSON.parse(data!) as { Key: string; Value: string; Deleted: boolean }
      mirror = mirror.with(Number(Key.at(-1)), Deleted ? undefined : atob(Value))
      consumer.see(mirror)
    }
  }
}

export async function aliasCheck(consumer: Consumer): Promise<void> {
  const { cluster, spec } = consumer
  const Check = { CheckID: 'alias', AliasNode: 'n1', AliasService: 'web' }
  await cluster.send(spec.at, 'PUT', '/v1/agent/service/register', { Name: 'app-alias', Check }, spec.token.secret)
  for (;;) {
    const { status, body } = await cluster.send(spec.at, 'GET', '/v1/agent/checks', '', ROOT)
    if (status === 200) consumer.see(checkView(JSON.parse(String(body)).alias.Status === 'passing'))
    await cluster.sleep(POLL_MS)
  }
}
