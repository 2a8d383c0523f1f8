/**
 * Restores the services and checks that an earlier process persisted. Those from the configuration are already loaded,
 * and take precedence. Source: Consul's agent/agent.go (loadServices, loadChecks).
 */
import { quoteGo } from '../../base/go/flags.ts'
import type { Instant, WallMs } from '../../base/text/units.ts'
import { ofService } from '../../model/catalog/registration-defaults.ts'
import { NO_SERVICE } from '../../model/catalog/service.ts'
import { isResumable } from './carry-over.ts'
import { type Checks, catalogCheck } from './checks.ts'
import type { ConditionalTags } from './conditional-tags.ts'
import { applyHandover } from './handover.ts'
import type { LocalContext, LocalInput, UnsyncedRecord } from './messages.ts'
import { readCheck, readDefaults, readService, readState } from './persisted.ts'
import type { Registry } from './registry.ts'
import type { LocalState } from './state.ts'

interface RestoreContext extends LocalContext {
  state: LocalState
  checks: Checks
  tags: ConditionalTags
  registry: Registry
  now: Instant
}

export function restoreFiles(
  context: RestoreContext,
  { files, date, stoppedAt, handover, unsynced }: LocalInput & { kind: 'restore' },
): void {
  const { state } = context
  for (const raw of files.services) restoreService(context, raw)
  for (const raw of files.configs) restoreDefaults(context, raw)
  for (const raw of files.checks) restoreCheck(context, raw)
  for (const id of state.checks.keys()) if (isResumable(state.check(id)?.run)) state.restoredChecks.add(id)
  for (const raw of files.states) restoreState(context, raw, date, stoppedAt)
  if (handover !== undefined) applyHandover(context, handover)
  if (unsynced !== undefined) restoreUnsynced(state, unsynced)
}

function restoreUnsynced(state: LocalState, { removals, lostRoles, withdrawnChecks }: UnsyncedRecord): void {
  for (const id of withdrawnChecks) if (state.check(id) !== undefined) state.withdrawnChecks.add(id)
  for (const { id, tags } of lostRoles) {
    const service = state.service(id)
    if (service === undefined) continue
    state.listed.setService({ ...service, Tags: tags })
    if (service.EnableTagOverride) state.retagged.add(id)
  }
  for (const { id, name, token } of removals) {
    if (state.services.has(id) || state.serviceIdLike(id) !== undefined) continue
    state.setService(id, { service: { ...NO_SERVICE, ID: id, Service: name }, token, deleted: true })
  }
}

function restoreService({ state, registry, settings, now, log, forget }: RestoreContext, raw: unknown): void {
  const file = readService(raw)
  if (file === undefined) return log('error', 'Failed decoding service file')
  const id = file.service.ID
  if (state.serviceIdLike(id) !== undefined) {
    // One whose ID differs in case is another registration, which the catalog cannot hold as well.
    log(state.service(id) ? 'debug' : 'warn', 'service exists, not restoring from file', { service: id })
    return forget('services', id)
  }
  const conditionalTags = file.conditionalTags?.filter(({ tag, run }) => {
    if (settings.remoteScripts || !run.ScriptArgs?.length) return true
    log('warn', 'Conditional tag not restored: its probe needs enable_script_checks', { service: id, tag })
    return false
  })
  registry.storeService(now, file.service, { ...file, conditionalTags })
  if (file.isRetagged) registry.restoreRetagged(file.service)
  log('debug', 'restored service definition from file', { service: id })
}

function restoreDefaults({ state, registry, log, forget }: RestoreContext, raw: unknown): void {
  const file = readDefaults(raw)
  if (file === undefined) log('error', 'Failed decoding service config file')
  else if (state.services.get(file.id)?.registered === undefined) forget('services/configs', file.id)
  else registry.centralDefaults(file.id, file.defaults, true)
}

function restoreCheck({ state, checks, settings, now, log, forget }: RestoreContext, raw: unknown): void {
  const file = readCheck(raw)
  if (file === undefined) return log('error', 'Failed decoding check file')
  const { run, token } = file
  const { CheckID: id, ServiceID } = file.check
  if (state.checkIdLike(id) !== undefined) {
    log(state.check(id) ? 'debug' : 'warn', 'check exists, not restoring from file', { check: id })
    return forget('checks', id)
  }
  const service = state.service(ServiceID)
  if (ServiceID !== '' && service === undefined) {
    log('warn', 'Failed to restore check', { check: id, error: `ServiceID ${quoteGo(ServiceID)} does not exist` })
    return forget('checks', id)
  }
  if (run.ScriptArgs?.length && !settings.remoteScripts) {
    log('warn', 'Failed to restore check', { check: id, error: 'a script check needs enable_script_checks' })
    return forget('checks', id)
  }
  const row = service === undefined ? file.check : ofService(file.check, service)
  // The file has no current status. The first sync replaces this one with the catalog's (`Checks.resume`).
  const check = { ...catalogCheck(row, run, settings.nodeName, false), Status: 'critical' }
  state.setCheck(id, { check, run, token, deleted: false, criticalSince: null, lastOutput: '', reapAfterMs: 0 })
  checks.started(now, id)
  log('debug', 'restored health check from file', { check: id })
}

function restoreState(context: RestoreContext, raw: unknown, date: WallMs, stoppedAt: WallMs | undefined): void {
  const { state, checks, now, log, forget } = context
  const file = readState(raw)
  if (file === undefined) return log('error', 'failed decoding check state')
  const { id } = file
  if (state.check(id) !== undefined && date < file.expires) return checks.update(now, id, file.status, file.output)
  log('debug', 'check state expired, not restoring', { check: id })
  forget('checks/state', id)
  // No update could arrive since the stop. The file has whole seconds, and the catalog knows of an earlier expiry.
  const expiredWhileStopped = stoppedAt !== undefined && file.expires + 1_000 > stoppedAt
  if (expiredWhileStopped && file.status !== 'critical' && state.restoredChecks.has(id)) checks.awaitUpdate(now, id)
  else state.restoredChecks.delete(id)
}
