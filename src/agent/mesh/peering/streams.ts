/** The peering streams as a leader's duty and as a gRPC method. Their code is loaded with the first peering or call. */

import { messageOf } from '../../../base/message-of.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import { serverOf } from '../../../core/leader/autopilot.ts'
import type { StreamLookup } from '../../../core/methods/peering/peering.ts'
import { PEERING_INDEX_KEY } from '../../../core/store/peering/peering.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import { PEERING_DISABLED } from '../../../model/peering/peering.ts'
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { STREAM_RESOURCES_PATH } from '../../../wire/rpc/grpc-methods.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { FeatureGate } from '../../dispatch/feature-gate.ts'
import type { Links, LinksDeps } from './links.ts'

/** The size limit of a call's messages until it is authenticated. */
const OPEN_BYTES_MAX = 4 << 10

export interface PeeringStreams {
  start(): void
  stop(): void
  withoutStream: Links['withoutStream']
  view: StreamLookup
  methods: GrpcMethods
}

interface StreamingServer extends Pick<LinksDeps, 'serialize'> {
  raft: Pick<LinksDeps, 'store' | 'replica'>
  pools: { lanMembers(): readonly SerfMember[] }
  features: FeatureGate
}

export function openPeeringStreams(
  { config, host }: { config: RuntimeConfig; host: Host },
  { raft: { store, replica }, pools, features, serialize }: StreamingServer,
): PeeringStreams {
  const log = host.log.named('peering')
  const keepsPorts = () => features.refusal({ feature: 'service-ports' }) === undefined
  const isMixed = () => !features.onlyProconsul('cluster-peering')
  const nameOf = (address: string) =>
    pools.lanMembers().find((each) => serverOf(each, config.datacenter)?.address === address)?.name ?? ''
  const deps = { config, host, store, replica, serialize, keepsPorts, isMixed, nameOf, log }
  let links: Links | undefined
  let isLeading = false
  let unwatch: Cancel | undefined

  const load = lazyModule(async () => {
    links = (await import('./links.ts')).openLinks(deps)
    if (isLeading) links.start()
    return links
  })

  function loadIfPeered(): void {
    unwatch?.()
    if (links !== undefined) return
    const { watchSet } = store.trace((txn) => txn.tableIndex(PEERING_INDEX_KEY))
    unwatch = store.watch(watchSet, loadIfPeered)
    if (store.count('peerings') === 0) return
    load().catch((error: unknown) => log.error('failed to start the peering streams', { error: messageOf(error) }))
  }

  return {
    start() {
      if (!config.peering.enabled) return
      isLeading = true
      links?.start()
      loadIfPeered()
    },
    stop() {
      isLeading = false
      unwatch?.()
      links?.stop()
    },
    withoutStream: async (id, write) => (await load()).withoutStream(id, write),
    view: (id) => links?.view(id),
    methods: {
      [STREAM_RESOURCES_PATH]: {
        messageBytesMax: OPEN_BYTES_MAX,
        open(call) {
          if (!config.peering.enabled) throw new GrpcError(GRPC.unimplemented, PEERING_DISABLED)
          return links?.accept(call) ?? load().then((loaded) => loaded.accept(call))
        },
      },
    },
  }
}
