/** Decides what a service or check keeps when it is registered again or the agent restarts. */
import type { NodeService } from '../../model/catalog/catalog.ts'
import { type CheckSettings, checkType } from '../../model/catalog/check-settings.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { centralConfigRequest } from '../../model/config-entries/central-config.ts'
import { sameData } from './same.ts'
import type { ServiceEntry } from './state.ts'

/** Copies what a check has acquired since it was registered. */
export function withStateOf({ Status, Output, ExposedPort }: HealthCheck, check: HealthCheck): HealthCheck {
  return { ...check, Status, Output, ...(ExposedPort ? { ExposedPort } : {}) }
}

/** A check that nothing runs has a fixed status, and a local alias derives its own from the other checks. */
export function isResumable(run: CheckSettings | undefined): boolean {
  const type = run === undefined ? '' : checkType(run)
  return type === 'alias' ? run?.AliasNode !== '' : type !== ''
}

/**
 * Whether the node was declared failed after the check's row was written, and is alive again. That leaves only the
 * index of serfHealth as a trace.
 */
export function wasDeclaredFailed(serfHealth: HealthCheck | undefined, check: HealthCheck): boolean {
  if (serfHealth === undefined) return false
  const { CreateIndex, ModifyIndex } = serfHealth
  return ModifyIndex > CreateIndex && ModifyIndex > check.ModifyIndex
}

/** Whether the entry has current central defaults, and they answer the same request as the service's. */
export function hasDefaultsFor(entry: ServiceEntry | undefined, service: NodeService): boolean {
  if (entry?.registered === undefined || entry.awaitingDefaults) return false
  return sameData(centralConfigRequest(entry.registered, '', ''), centralConfigRequest(service, '', ''))
}

/** Whether both get the same virtual IPs. */
export function sameDestination(a: NodeService | null | undefined, b: NodeService): boolean {
  const keyOf = ({ Kind, Service, Port, Connect, Proxy: proxy }: NodeService) => [
    ...[Kind, Service, Port, Connect.Native, proxy.DestinationServiceName],
  ]
  return a !== null && a !== undefined && sameData(keyOf(a), keyOf(b))
}
