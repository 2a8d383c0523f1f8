/**
 * Records the `rpc.server.call` metric: the duration of each RPC that a server handles, by method and labels. It
 * creates one series per label combination, so, as in Consul, it is off (and free) unless `telemetry.prefix_filter`
 * allows it. Source: Consul's agent/rpc/middleware/interceptors.go.
 */

import { type Instrument, NO_INSTRUMENT } from '../../../base/metrics/metrics.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { MethodTable } from '../../../core/methods/table.ts'
import type { Host } from '../../../host/host.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'

const NAME = 'rpc.server.call'

export interface CallMeterDeps {
  host: Pick<Host, 'now' | 'metrics'>
  config: Pick<RuntimeConfig, 'datacenter' | 'telemetry'>
  methods: MethodTable
  onReload(handler: (reloaded: Pick<RuntimeConfig, 'telemetry'>) => void): void
  leads(): boolean
}

/** The request fields that become labels. */
interface LabeledArgs {
  AllowStale?: boolean
  MinQueryIndex?: number
  Datacenter?: string
}

export interface CallMeter {
  readonly isOn: boolean
  record(method: Method, args: Args<Method>, start: Instant, errored: boolean): void
}

export function callMeter({ host, config, methods, onReload, leads }: CallMeterDeps): CallMeter {
  const isEnabled = ({ prefix, block }: RuntimeConfig['telemetry']) => !block.includes(`${prefix}.${NAME}`)
  const meter = { isOn: isEnabled(config.telemetry), record }
  onReload(({ telemetry }) => {
    meter.isOn = isEnabled(telemetry)
  })
  const instruments = host.metrics.instrumentCache<Instrument>()

  function record(method: Method, args: Args<Method>, start: Instant, errored: boolean): void {
    const { AllowStale = false, MinQueryIndex = 0, Datacenter } = args as LabeledArgs
    const datacenter = Datacenter || config.datacenter
    const labelValues = [errored, leads(), AllowStale, MinQueryIndex > 0]
    const key = `${method} ${labelValues.join(' ')} ${datacenter}`
    let instrument = instruments.get(key)
    if (instrument === undefined) {
      const [failed, leader, allow_stale, blocking] = labelValues.map(String) as [string, string, string, string]
      const isRead = methods[method].kind !== 'write'
      instrument = host.metrics.sample(NAME, {
        method,
        errored: failed,
        request_type: isRead ? 'read' : 'write',
        rpc_type: 'net/rpc',
        leader,
        ...(isRead ? { allow_stale, blocking } : {}),
        target_datacenter: datacenter,
        locality: datacenter === config.datacenter ? 'local' : 'forwarded',
      })
      if (instrument !== NO_INSTRUMENT) instruments.set(key, instrument)
    }
    instrument.add(host.now() - start)
  }
  return meter
}
