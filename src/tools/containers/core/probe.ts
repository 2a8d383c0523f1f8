/** The check that the agent runs for a container's port. Its target is always that port: no label can name another. */
import type { CheckDefinition } from '../../../api/endpoints/agent.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { CheckStatus } from '../../../model/catalog/health.ts'
import type { Protocol } from './container.ts'
import { duration, isTrue, matching, type PortLabels } from './labels.ts'

export interface ProbeTarget {
  host: string
  port: number
  protocol: Protocol
}

export interface ProbeDefaults {
  interval: string
  /** Applies with that interval. */
  failuresMax: number
  /** Whether a TCP port without a check label gets a TCP check. */
  checksTcp: boolean
}

/** Printable ASCII after a slash. Without the slash, `@host` or `.host` would change the URL's host. */
const PATH = /^\/[!-~]{0,2000}$/
const COUNT = /^\d{1,3}$/

/** @returns the check without its ID, if the port has one @throws LabelError */
export function probeOf(labels: PortLabels, target: ProbeTarget, defaults: ProbeDefaults): CheckDefinition | undefined {
  const Status = matching(labels, 'check_initial_status', /^(passing|warning|critical)$/, 'a status such as passing')
  const initial = { Status: Status as CheckStatus | undefined }
  const address = joinHostPort(target.host, target.port)
  const web = httpProbe(labels, address, 'http') ?? httpProbe(labels, address, 'https')
  const TTL = duration(labels, 'check_ttl')
  if (web === undefined && TTL !== undefined) return { Name: 'TTL', TTL, ...initial }
  const checksTcp = isTrue(labels, 'check_tcp') ?? (defaults.checksTcp && target.protocol === 'tcp')
  const probe = web ?? grpcProbe(labels, address) ?? (checksTcp ? { Name: 'TCP', TCP: address } : undefined)
  const count = (key: string) => Number(matching(labels, key, COUNT, 'a number below 1000')) || undefined
  const interval = duration(labels, 'check_interval')
  return (
    probe && {
      ...probe,
      ...initial,
      Interval: interval ?? defaults.interval,
      Timeout: duration(labels, 'check_timeout'),
      SuccessBeforePassing: count('check_success_before_passing'),
      FailuresBeforeCritical: count('check_failures_before_critical') ?? (interval ? undefined : defaults.failuresMax),
    }
  )
}

function httpProbe(labels: PortLabels, address: string, scheme: 'http' | 'https'): CheckDefinition | undefined {
  const path = matching(labels, `check_${scheme}`, PATH, 'a path such as /health')
  if (path === undefined) return undefined
  return {
    Name: scheme.toUpperCase(),
    HTTP: `${scheme}://${address}${path}`,
    Method: matching(labels, `check_${scheme}_method`, /^[A-Z]{1,16}$/, 'a method such as HEAD'),
    // A redirect would send the agent to any address that the container chooses.
    DisableRedirects: true,
    ...tlsOptions(labels),
  }
}

function grpcProbe(labels: PortLabels, address: string): CheckDefinition | undefined {
  if (!isTrue(labels, 'check_grpc')) return undefined
  return { Name: 'gRPC', GRPC: address, GRPCUseTLS: isTrue(labels, 'check_grpc_use_tls'), ...tlsOptions(labels) }
}

function tlsOptions(labels: PortLabels): CheckDefinition {
  return {
    TLSSkipVerify: isTrue(labels, 'check_tls_skip_verify'),
    TLSServerName: matching(labels, 'check_tls_server_name', /^[\w.-]{1,253}$/, 'a host name'),
  }
}
