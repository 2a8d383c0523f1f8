/** Envoy's aggregated discovery service (ADS) as gRPC methods. The implementation is loaded with the first stream. */
import { lazyModule } from '../../../host/process/descriptors.ts'
import type { EnvoyExtension } from '../../../model/config-entries/common.ts'
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import type { XdsDeps } from './envoy.ts'

const SERVICE = '/envoy.service.discovery.v3.AggregatedDiscoveryService'

/** Enough for the names and versions of about 15,000 clusters. */
const REQUEST_BYTES_MAX = 4 * 1024 * 1024

export function xdsMethods(deps: XdsDeps): GrpcMethods {
  const load = lazyModule(async () => (await import('./envoy.ts')).startXds(deps))
  return {
    [`${SERVICE}/DeltaAggregatedResources`]: {
      messageBytesMax: REQUEST_BYTES_MAX,
      async open(call) {
        const server = await load()
        // All streams that have waited for the code, or that one connection has opened at once, continue in one tick.
        await deps.host.scheduler.turn('admission')
        return server.open(call)
      },
    },
    [`${SERVICE}/StreamAggregatedResources`]: {
      messageBytesMax: REQUEST_BYTES_MAX,
      open() {
        throw new GrpcError(GRPC.unimplemented, 'state-of-the-world xDS is not supported: set api_type to DELTA_GRPC')
      },
    },
  }
}

const loadServer = lazyModule(() => import('./envoy.ts'))

/** Validates an extension of a config entry, which needs Envoy's schema and so loads the implementation too. */
export async function validateExtension(extension: EnvoyExtension): Promise<string | undefined> {
  return (await loadServer()).extensionError(extension)
}
