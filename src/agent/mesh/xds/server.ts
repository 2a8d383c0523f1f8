/** Opens ADS streams, and holds what they share: the update throttle and the metrics. */
import type { CallListener, ServerCall } from '../../../serve/grpc/call.ts'
import { AdsStream, type StreamDeps } from './stream.ts'
import { UpdateThrottle } from './throttle.ts'

export interface XdsServerDeps extends Omit<StreamDeps, 'throttle' | 'startTime' | 'onClose'> {
  updatesPerSecond(): number
}

export interface XdsServer {
  open(call: ServerCall): CallListener
}

export function makeXdsServer(deps: XdsServerDeps): XdsServer {
  const { metrics } = deps.host
  let streams = 0
  let withoutToken = 0
  metrics.gauge('xds.server.streams', () => streams, { version: 'v3' })
  metrics.gauge('xds.server.streamsUnauthenticated', () => withoutToken)
  const count = (call: ServerCall, change: number) => {
    streams += change
    if (call.token === '') withoutToken += change
  }
  const shared: StreamDeps = {
    ...deps,
    throttle: new UpdateThrottle(deps.host, deps.updatesPerSecond),
    startTime: metrics.sample('xds.server.streamStart'),
    onClose: (call) => count(call, -1),
  }
  return {
    open(call) {
      count(call, 1)
      return new AdsStream(call, shared)
    },
  }
}
