/**
 * How an agent runs a check: the registered settings (`CheckSettings`), and the probe that the host performs (`Probe`).
 * Source: agent/structs/check_type.go.
 */
import type { AllowedNetworks } from '../../base/net/allowed-networks.ts'
import type { Millis } from '../../base/text/units.ts'
import { boolean, defaultsTo, type Infer, integer, plainStruct, zeroOf } from '../fields.ts'
import type { CheckKind } from './check-kinds.ts'
import { ADDED_CHECK_SETTINGS, BASE_CHECK_SETTINGS, type CheckStatus, type HealthCheckDefinition } from './health.ts'

export const checkSettings = plainStruct('CheckType', {
  ...BASE_CHECK_SETTINGS,
  /** Consecutive successes before a failing check passes; 0 means 1. */
  SuccessBeforePassing: integer,
  /** Consecutive failures before the check warns; 0 means `FailuresBeforeCritical`. */
  FailuresBeforeWarning: integer,
  /** Consecutive failures before the check is critical; 0 means 1. */
  FailuresBeforeCritical: integer,
  ...ADDED_CHECK_SETTINGS,
  H2PingUseTLS: defaultsTo(true, boolean),
})
export interface CheckSettings extends Infer<typeof checkSettings> {}

/** The settings of a check that no agent runs. Frozen and shared. */
export const NO_CHECK_SETTINGS: CheckSettings = zeroOf(checkSettings)

/**
 * Returns the check's type, with the precedence of `Type` in Consul's agent/structs/check_type.go.
 * @returns "" for a check that no agent runs
 */
export function checkType(run: HealthCheckDefinition): CheckKind | '' {
  const runs = run.Interval > 0
  const script = (run.ScriptArgs?.length ?? 0) > 0
  if (run.GRPC !== '' && runs) return 'grpc'
  if (run.HTTP !== '' && runs) return 'http'
  if (run.TTL > 0) return 'ttl'
  if (run.TCP !== '' && runs) return 'tcp'
  if (run.UDP && runs) return 'udp'
  if (run.AliasNode !== '' || run.AliasService !== '') return 'alias'
  if (script && run.DockerContainerID !== '' && runs) return 'docker'
  if (script) return 'script'
  if (run.H2PING && runs) return 'h2ping'
  return run.OSService && runs ? 'os_service' : ''
}

/** An HTTP or gRPC check that the agent runs through the service's proxy. */
export interface ExposedCheck {
  checkId: string
  /** As registered, with the address of the application. */
  run: CheckSettings
  /** The port on which the proxy exposes the check. */
  port: number
}

/** The agent's TLS credentials for a probe, in PEM. */
export interface ProbeCredentials {
  /** Trusted CA certificates; empty to use the system's. */
  ca: readonly string[]
  /** The client certificate; "" for none. */
  cert: string
  key: string
}

export interface ProbeTls {
  skipVerify: boolean
  /** The TLS server name; "" to use the host of the target. */
  serverName: string
  /** PEM CA certificates to trust instead of the system's. */
  ca?: string
  credentials?: ProbeCredentials
}

/**
 * One execution of a check. Output beyond `outputMax` bytes is dropped from the start. With `networks`, the target is
 * not trusted: the probe connects only to those networks, uses no proxy, and reads a limited amount.
 */
export type Probe =
  | { kind: 'script'; args: string[]; timeout: Millis; outputMax: number }
  | { kind: 'docker'; container: string; args: string[]; timeout: Millis; outputMax: number }
  | {
      kind: 'http'
      url: string
      method: string
      headers: Record<string, string[]>
      body: string
      redirects: boolean
      tls: ProbeTls
      timeout: Millis
      outputMax: number
      networks?: AllowedNetworks
    }
  /** `forwarded` is the value of `FORWARDED_META`. */
  | {
      kind: 'tcp'
      address: string
      tls: ProbeTls | null
      timeout: Millis
      networks?: AllowedNetworks
      forwarded?: string
    }
  | { kind: 'udp'; address: string; timeout: Millis; networks?: AllowedNetworks }
  /** `address` is an IP address or a host name. */
  | { kind: 'icmp'; address: string; timeout: Millis; networks: AllowedNetworks }
  | { kind: 'os_service'; name: string; timeout: Millis }
  /** `target` is "host:port" or "unix:path", optionally followed by "/service" (grpc-target.ts). */
  | { kind: 'grpc'; target: string; tls: ProbeTls | null; timeout: Millis; networks?: AllowedNetworks }
  | { kind: 'h2ping'; address: string; tls: ProbeTls | null; timeout: Millis; networks?: AllowedNetworks }

/**
 * The metadata by which the sync of containers says that a program forwards an instance's port, and accepts connections
 * although nothing listens behind it. Its value is `true`, or the address behind the forwarder if the agent may reach
 * that. It is no field of the check, since Consul's agents would refuse one.
 */
export const FORWARDED_META = 'container-forwarded'

export interface ProbeResult {
  status: CheckStatus
  output: string
  /**
   * The probe could not be run at all. The status applies immediately, regardless of thresholds such as
   * `FailuresBeforeCritical`.
   */
  final?: boolean
  /** The target, or that of a redirect, has no address in the probe's `networks`. */
  refused?: true
  /** With `refused`: the cause is not `networks`, but that this agent cannot send such a probe. */
  unable?: true
  /** The round-trip time of an ICMP echo. */
  rttMs?: Millis
}
