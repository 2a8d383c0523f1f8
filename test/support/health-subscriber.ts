/**
 * Follows a service's health as client agents since Consul 1.10 do: by a stream of changes from a server, which it folds
 * into a view of its own.
 */

import { makeLog } from '../../src/base/log.ts'
import { openHttp2 } from '../../src/host/http2/client.ts'
import { nodeHost } from '../../src/host/node.ts'
import { DEREGISTER, SERVICE_HEALTH, type SubscribeEvent, type SubscribeRequest } from '../../src/model/subscribe.ts'
import { frame, GRPC_HEADERS, makeUnframe } from '../../src/wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeEvent, subscribeRequest } from '../../src/wire/grpc/subscribe.ts'
import { decode, encode } from '../../src/wire/protobuf/protobuf.ts'

export interface Following {
  readonly events: SubscribeEvent[]
  /** Node and service id of each instance, with the state of its worst check; undefined until the first snapshot is whole. */
  readonly view: Map<string, string> | undefined
  readonly index: number
  /** Resolves with what the server ended it with. */
  readonly ended: Promise<Record<string, string> | undefined>
  /** Resolves once `holds`, which is asked at each event. */
  until(what: string, holds: (following: Following) => boolean): Promise<void>
  pause(): void
  resume(): void
  stop(): void
}

const WAIT_MS = 30_000
const EVENT_BYTES_MAX = 16 << 20

export async function followHealth(
  to: { host: string; port: number },
  service: string,
  asked: Partial<SubscribeRequest> = {},
): Promise<Following> {
  const host = nodeHost(
    makeLog(
      'test',
      () => {},
      () => 'error',
    ),
  )
  const peer = openHttp2(await host.dial(to), Uint8Array.of(8))
  const request: SubscribeRequest = {
    ...{ Topic: SERVICE_HEALTH, Token: '', Index: 0, Datacenter: 'dc1', WildcardSubject: false, Key: '', PeerName: '' },
    NamedSubject: { Key: service, Namespace: '', Partition: '', PeerName: '' },
    ...asked,
  }
  const events: SubscribeEvent[] = []
  const looks = new Set<() => void>()
  const unframe = makeUnframe(EVENT_BYTES_MAX)
  let view: Map<string, string> | undefined
  let coming: Map<string, string> | undefined = new Map()
  let index = 0

  function take(event: SubscribeEvent): void {
    events.push(event)
    if (event.NewSnapshotToFollow) {
      coming = new Map()
      return
    }
    if (event.EndOfSnapshot) {
      view = coming
      coming = undefined
    }
    if (event.Index > 0) index = event.Index
    for (const { ServiceHealth } of event.EventBatch?.Events ?? [event]) {
      if (!ServiceHealth) continue
      const { Node, Service, Checks } = ServiceHealth.CheckServiceNode
      const known = (coming ?? view)!
      if (ServiceHealth.Op === DEREGISTER) known.delete(`${Node.Node}/${Service.ID}`)
      else
        known.set(`${Node.Node}/${Service.ID}`, Checks.find(({ Status }) => Status !== 'passing')?.Status ?? 'passing')
    }
  }

  let settle: (trailers: Record<string, string> | undefined) => void
  const ended = new Promise<Record<string, string> | undefined>((done) => {
    settle = done
  })
  const answer = peer.call(
    SUBSCRIBE_PATH,
    { ...GRPC_HEADERS, te: 'trailers' },
    frame(encode(subscribeRequest, request)),
    {
      data(chunk) {
        for (const message of unframe(chunk)) take(decode(subscribeEvent, message))
        for (const look of looks) look()
      },
      close(trailers) {
        peer.destroy()
        settle(trailers)
      },
    },
  )
  const following: Following = {
    events,
    ended,
    get view() {
      return view
    },
    get index() {
      return index
    },
    until: (what, holds) =>
      new Promise((done, fail) => {
        const told = () => `waited in vain: ${what}; ${JSON.stringify([...(view ?? [])])}`
        const timer = setTimeout(() => fail(new Error(told())), WAIT_MS)
        const look = () => {
          if (!holds(following)) return
          clearTimeout(timer)
          looks.delete(look)
          done()
        }
        looks.add(look)
        look()
      }),
    pause: () => answer.pause(),
    resume: () => answer.resume(),
    stop: () => answer.cancel(),
  }
  return following
}
