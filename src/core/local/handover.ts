/**
 * Hands the state that has no file to the next program of a restart in place. That program first loads its
 * configuration and files, which decide what is registered, as in a reload.
 */
import type { Instant } from '../../base/text/units.ts'
import { NO_CHECK_SETTINGS } from '../../model/catalog/check-settings.ts'
import { NO_CHECK } from '../../model/catalog/health.ts'
import { originOf } from '../../model/catalog/origin.ts'
import { NO_SERVICE } from '../../model/catalog/service.ts'
import { centralConfigRequest } from '../../model/config-entries/central-config.ts'
import { sameDestination, withStateOf } from './carry-over.ts'
import type { Checks } from './checks.ts'
import type { ConditionalTags } from './conditional-tags.ts'
import type { HandedCheck, HandedService, LocalHandover } from './handover-format.ts'
import type { LocalSettings } from './messages.ts'
import { sameData } from './same.ts'
import type { LocalState, ServiceEntry } from './state.ts'
import { registrationToken } from './tokens.ts'

interface HandoverContext {
  settings: LocalSettings
  state: LocalState
  checks: Checks
  tags: ConditionalTags
  now: Instant
}

export function saveHandover({ settings, state, checks, tags, now }: HandoverContext): LocalHandover {
  const services = [...state.services].flatMap(([id, entry]): HandedService | [] => {
    if (entry.service === null) return []
    return {
      row: entry.service,
      token: registrationToken(entry, settings.tokens),
      isDeleted: entry.deleted,
      removal: entry.removal,
      listedName: state.listed.serviceName(id),
      listedTags: [...state.listed.tagsOf(id)],
      answeredRequest: entry.awaitingDefaults ? undefined : defaultsRequest(entry),
      virtualAddresses: entry.virtualAddresses,
      isRetagged: state.retagged.has(id),
      isWithdrawn: state.withdrawn.has(id),
      conditionalTags: tags.handover(now, id),
    }
  })
  const handedChecks = [...state.checks].flatMap(([id, entry]): HandedCheck | [] => {
    if (entry.check === null) return []
    return {
      row: entry.check,
      token: registrationToken(entry, settings.tokens),
      isDeleted: entry.deleted,
      removal: entry.removal,
      listedRow: state.listed.check(id),
      isProvisional: state.restoredChecks.has(id),
      hasResult: entry.hasResult === true,
      lastOutput: entry.lastOutput,
      criticalForMs: entry.criticalSince === null ? undefined : now - entry.criticalSince,
      reapAfterMs: entry.reapAfterMs,
      timers: checks.timersOf(now, id),
    }
  })
  const syncedNode = state.nodeDirty ? undefined : nodeInfo(settings)
  return { services, checks: handedChecks, syncedNode, followsOutage: !state.shortRestart }
}

export function applyHandover(context: HandoverContext, handover: LocalHandover): void {
  const { settings, state, checks, now } = context
  // The listeners open later, on a busy machine or a large server by seconds.
  checks.pauseTtls(now)
  state.shortRestart = !handover.followsOutage
  state.nodeDirty = !sameData(handover.syncedNode, nodeInfo(settings))
  for (const service of handover.services ?? []) continueService(context, service)
  for (const check of handover.checks ?? []) continueCheck(context, check)
}

function continueService({ state, tags, now }: HandoverContext, handed: HandedService): void {
  const row = { ...NO_SERVICE, ...handed.row }
  const id = row.ID
  if (handed.listedName !== undefined)
    state.listed.setService({ ...row, Service: handed.listedName, Tags: handed.listedTags ?? row.Tags })
  // The first sync would miss it if the agent's token cannot read it.
  if (state.serviceIdLike(id) === undefined) return state.setService(id, { service: row, ...removalOf(handed) })
  const entry = state.services.get(id)
  if (!entry?.service || handed.isDeleted) return
  if (handed.isWithdrawn) state.withdrawn.add(id)
  if (sameDestination(row, entry.service)) entry.virtualAddresses = handed.virtualAddresses
  if (entry.defaults !== undefined && sameData(handed.answeredRequest, defaultsRequest(entry)))
    entry.awaitingDefaults = false
  if (handed.isRetagged) state.retagged.add(id)
  else if (row.EnableTagOverride && entry.service.EnableTagOverride) {
    entry.service = { ...entry.service, Tags: row.Tags }
    state.copyToChecks(entry.service)
  }
  if (handed.conditionalTags !== undefined) tags.continueFrom(now, row, handed.conditionalTags)
}

function continueCheck({ settings, state, checks, now }: HandoverContext, handed: HandedCheck): void {
  const row = { ...NO_CHECK, ...handed.row }
  const id = row.CheckID
  if (handed.listedRow !== undefined) state.listed.setCheck({ ...NO_CHECK, ...handed.listedRow })
  if (state.checkIdLike(id) === undefined) {
    const stopped = { run: NO_CHECK_SETTINGS, criticalSince: null, lastOutput: '', reapAfterMs: 0 }
    return state.setCheck(id, { check: row, ...stopped, ...removalOf(handed) })
  }
  const entry = state.check(id)
  if (entry?.check.ServiceID !== row.ServiceID || handed.isDeleted) return
  entry.check = withStateOf(settings.discardCheckOutput ? { ...row, Output: '' } : row, entry.check)
  entry.lastOutput = handed.lastOutput ?? ''
  if (handed.hasResult) entry.hasResult = true
  // A new `deregister_critical_service_after` counts from now.
  const criticalForMs = handed.reapAfterMs === entry.reapAfterMs ? (handed.criticalForMs ?? 0) : 0
  entry.criticalSince = row.Status === 'critical' ? now - criticalForMs : null
  if (!handed.isProvisional) state.restoredChecks.delete(id)
  checks.continueTimers(now, id, handed.timers ?? {})
  checks.aliases.changed(row.ServiceID)
}

function removalOf({ token = '', isDeleted, removal }: HandedService | HandedCheck) {
  return { token, deleted: true, removal: isDeleted ? removal : originOf('reload') }
}

function defaultsRequest({ registered }: ServiceEntry): unknown {
  return registered && centralConfigRequest(registered, '', '')
}

function nodeInfo({ nodeId, nodeName, address, taggedAddresses, meta, locality }: LocalSettings): unknown {
  return [nodeId, nodeName, address, taggedAddresses, meta, locality]
}
