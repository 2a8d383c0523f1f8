/** The flags with which `consul services register` attaches health checks. */
import type { CheckDefinition } from '../api/endpoints/agent.ts'
import { formatGoDuration } from '../base/go/duration.ts'
import type { FlagValues } from '../base/go/flags.ts'
import { durationFlag } from './flag-kinds.ts'

const INTERVAL_DEFAULT = '10s'

function probeFlag<const Name extends string>(name: Name, valueName: string, help: string) {
  return { name, kind: 'strings', valueName, help: `${help} May be repeated.` } as const
}

export const CHECK_FLAGS = [
  probeFlag('check-grpc', 'address', 'Add a check that calls the gRPC health service at host:port[/service].'),
  probeFlag('check-http', 'url', 'Add a check that passes while this URL responds with a status of 2xx.'),
  durationFlag('check-interval', 'Time between two runs of an HTTP, TCP or gRPC check.', INTERVAL_DEFAULT),
  probeFlag('check-tcp', 'address', 'Add a check that passes while host:port accepts connections.'),
  durationFlag('check-timeout', 'Time after which an HTTP, TCP or gRPC check fails without a response.', '10s'),
  durationFlag(
    'check-ttl',
    'Add a check that passes while "consul services heartbeat", or the service itself, reports at least this often.',
  ),
] as const

/** An agent accepts any target, and the mistake would show only as a failing check. */
const PROBES = [
  ['check-http', 'HTTP', /^https?:\/\/./i, 'a URL, such as http://127.0.0.1:8080/health'],
  ['check-tcp', 'TCP', /^[^/]*:\w+$/, 'host:port, such as 127.0.0.1:5432'],
  ['check-grpc', 'GRPC', /^[^/]*:\w+(\/|$)/, 'host:port or host:port/service, such as 127.0.0.1:50051'],
] as const

const PROBE_SETTINGS = ['check-interval', 'check-timeout'] as const

/** @throws RangeError for an invalid value or combination */
export function checksOfFlags(flags: FlagValues<typeof CHECK_FLAGS>): CheckDefinition[] {
  const [interval, Timeout, TTL] = ([...PROBE_SETTINGS, 'check-ttl'] as const).map((name) => {
    const nanos = flags[name]
    if (nanos !== undefined && nanos <= 0) throw new RangeError(`-${name} must be positive`)
    return nanos === undefined ? undefined : formatGoDuration(nanos)
  })
  const probes = PROBES.flatMap(([name, field, form, expected]) =>
    [...new Set(flags[name])].map((target): CheckDefinition => {
      if (!form.test(target)) throw new RangeError(`-${name} takes ${expected}`)
      return { [field]: target, Interval: interval ?? INTERVAL_DEFAULT, ...(Timeout && { Timeout }) }
    }),
  )
  const setting = PROBE_SETTINGS.find((name) => flags[name] !== undefined)
  if (setting !== undefined && probes.length === 0)
    throw new RangeError(`-${setting} requires -check-http, -check-tcp or -check-grpc`)
  return TTL === undefined ? probes : [...probes, { TTL }]
}
