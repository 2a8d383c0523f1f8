/**
 * Configured services and checks in `DebugConfig`, with Consul's field names (agent/structs/service_definition.go,
 * check_type.go) and secrets redacted.
 */
import { formatGoDuration } from '../base/go-duration.ts'
import type { CheckRun } from '../model/check-run.ts'
import type { CheckDefinition, ServiceDefinition } from '../serve/http/decode/definitions.ts'
import type { ConfiguredCheck } from './config/definitions.ts'
import { HIDDEN, shownValue } from './config/secrets.ts'

type DebugFields = Record<string, unknown>

export function shownCheck(check: ConfiguredCheck): DebugFields {
  const { id, name, notes, status, serviceId, run } = check
  return {
    ...runFields(run),
    EnterpriseMeta: {},
    ID: id,
    Name: name,
    Notes: notes,
    ServiceID: serviceId,
    Status: status,
    Token: HIDDEN,
  }
}

function runFields(run: CheckRun): DebugFields {
  return {
    AliasNode: run.AliasNode,
    AliasService: run.AliasService,
    Body: run.Body,
    DeregisterCriticalServiceAfter: formatGoDuration(run.DeregisterCriticalServiceAfter),
    DisableRedirects: run.DisableRedirects,
    DockerContainerID: run.DockerContainerID,
    FailuresBeforeCritical: run.FailuresBeforeCritical,
    FailuresBeforeWarning: run.FailuresBeforeWarning,
    GRPC: run.GRPC,
    GRPCUseTLS: run.GRPCUseTLS,
    H2PING: run.H2PING,
    H2PingUseTLS: run.H2PingUseTLS,
    HTTP: shownValue(run.HTTP),
    Header: shownValue(run.Header ?? {}),
    Interval: formatGoDuration(run.Interval),
    Method: run.Method,
    OSService: run.OSService,
    OutputMaxSize: run.OutputMaxSize,
    ScriptArgs: run.ScriptArgs ?? [],
    Shell: run.Shell,
    SuccessBeforePassing: run.SuccessBeforePassing,
    TCP: run.TCP,
    TCPUseTLS: run.TCPUseTLS,
    TLSServerName: run.TLSServerName,
    TLSSkipVerify: run.TLSSkipVerify,
    TTL: formatGoDuration(run.TTL),
    Timeout: formatGoDuration(run.Timeout),
    UDP: run.UDP,
  }
}

function debugServiceCheck({ id, name, notes, status, run }: CheckDefinition): DebugFields {
  return { ...runFields(run), CheckID: id, Name: name, Notes: notes, ProxyGRPC: '', ProxyHTTP: '', Status: status }
}

export function shownService({ service, checks, sidecar }: ServiceDefinition): DebugFields {
  const { Proxy: proxy, Connect, Kind } = service
  return {
    Address: service.Address,
    Checks: checks.map(debugServiceCheck),
    Connect:
      Connect.Native || sidecar !== undefined
        ? {
            Native: Connect.Native,
            PeerMeta: null,
            SidecarService: sidecar === undefined ? null : shownService(sidecar),
          }
        : null,
    EnableTagOverride: service.EnableTagOverride,
    EnterpriseMeta: {},
    ID: service.ID === service.Service ? '' : service.ID,
    Kind,
    Locality: null,
    Meta: shownValue(service.Meta ?? {}),
    Name: service.Service,
    Port: service.Port,
    Proxy: Kind === '' ? null : shownValue(proxy),
    SocketPath: service.SocketPath ?? '',
    TaggedAddresses: service.TaggedAddresses ?? {},
    Tags: service.Tags ?? [],
    Token: HIDDEN,
    Weights: service.Weights,
  }
}
