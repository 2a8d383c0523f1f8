/**
 * Encodes and decodes persisted registrations in the JSON format of Consul's files (`services/`, `checks/`,
 * `checks/state/`), so that either program can load the other's. Decoding is defensive: an invalid file yields
 * undefined, and a missing field its zero value. Source: Consul's agent/agent.go (persistedService, persistedCheck).
 */

import type { WallMs } from '../../base/text/units.ts'
import { type CheckSettings, checkSettings } from '../../model/catalog/check-settings.ts'
import { type HealthCheck, healthCheck, NO_CHECK } from '../../model/catalog/health.ts'
import { NO_SERVICE, type NodeService, SERVICE_SETTINGS } from '../../model/catalog/service.ts'
import type { CentralDefaults } from '../../model/config-entries/central-config.ts'
import { omit } from '../../model/field-tables.ts'
import type { PersistedFiles, TagSources } from './messages.ts'
import { readField, readFields } from './persisted-fields.ts'
import { readCentralDefaults } from './persisted-proxy.ts'
import { readInteger, readObject, readObjects, readString } from './untrusted.ts'

/** Consul's source name for registrations through the API. */
const SOURCE = 'remote'

/**
 * Consul ignores the sources of further tags, and so registers only the declared ones.
 * @param service with only its declared tags
 * @param isRetagged its tags are newer than the catalog's, which `EnableTagOverride` would otherwise adopt
 */
export function persistedService(
  service: NodeService,
  token: string,
  sources: TagSources = {},
  isRetagged = false,
): unknown {
  const { conditionalTags = [], areConfigured, tagsFrom } = sources
  const ConditionalTags = (areConfigured ? [] : conditionalTags).map(({ tag, run }) => ({ Tag: tag, ChkType: run }))
  return {
    Token: token,
    Service: service,
    Source: SOURCE,
    LocallyRegisteredAsSidecar: service.LocallyRegisteredAsSidecar,
    ...(ConditionalTags.length > 0 && { ConditionalTags }),
    ...(tagsFrom !== undefined && { TagsFrom: tagsFrom }),
    ...(isRetagged && { Retagged: true }),
  }
}

export function persistedDefaults(id: string, defaults: CentralDefaults): unknown {
  return { ServiceID: id, Defaults: withoutBigints(defaults) }
}

/** JSON cannot encode bigints. */
function withoutBigints(value: unknown): unknown {
  if (typeof value === 'bigint') return Number(value)
  if (Array.isArray(value)) return value.map(withoutBigints)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, withoutBigints(each)]))
}

export function persistedCheck(check: HealthCheck, run: CheckSettings, token: string): unknown {
  return { Check: check, ChkType: run, Token: token, Source: SOURCE }
}

/** @param expires when the status expires */
interface PersistedState {
  CheckID: string
  Status: string
  Output: string
  /** Unix time in seconds. */
  Expires: number
}

export function persistedState(id: string, status: string, output: string, expires: WallMs): PersistedState {
  return { CheckID: id, Status: status, Output: output, Expires: Math.floor(expires / 1000) }
}

export function readService(
  raw: unknown,
): ({ service: NodeService; token: string; isRetagged: boolean } & TagSources) | undefined {
  const file = readObject(raw)
  const settings = readFields(SERVICE_SETTINGS, file?.Service)
  const ID = settings.ID || settings.Service
  if (file === undefined || ID === '') return undefined
  const LocallyRegisteredAsSidecar = file.LocallyRegisteredAsSidecar === true
  const service = { ...NO_SERVICE, ...settings, ID, LocallyRegisteredAsSidecar }
  return { token: readString(file.Token), service, isRetagged: file.Retagged === true, ...readTagSources(file) }
}

function readTagSources({ ConditionalTags, TagsFrom }: Record<string, unknown>): TagSources {
  const conditionalTags = readObjects(ConditionalTags)
    .map(({ Tag, ChkType }) => ({ tag: readString(Tag), run: readField(checkSettings, ChkType) }))
    .filter(({ tag }) => tag !== '')
  const tagsFrom = readString(TagsFrom)
  return { ...(conditionalTags.length > 0 && { conditionalTags }), ...(tagsFrom !== '' && { tagsFrom }) }
}

export function persistedServices(files: PersistedFiles): NodeService[] {
  return files.services.flatMap((raw) => readService(raw)?.service ?? [])
}

/** The check fields that are read from a file. The omitted ones are set again by the agent or the servers. */
const CHECK_SETTINGS = omit(healthCheck.fields, 'PeerName', 'Definition', 'CreateIndex', 'ModifyIndex')

export function readCheck(raw: unknown): { check: HealthCheck; run: CheckSettings; token: string } | undefined {
  const file = readObject(raw)
  const settings = readFields(CHECK_SETTINGS, file?.Check)
  if (file === undefined || settings.CheckID === '') return undefined
  return {
    token: readString(file.Token),
    run: readField(checkSettings, file.ChkType),
    check: { ...NO_CHECK, ...settings },
  }
}

export function readDefaults(raw: unknown): { id: string; defaults: CentralDefaults } | undefined {
  const file = readObject(raw)
  const defaults = readObject(file?.Defaults)
  if (file === undefined || defaults === undefined || readString(file.ServiceID) === '') return undefined
  return { id: readString(file.ServiceID), defaults: readCentralDefaults(defaults) }
}

export function readState(raw: unknown): { id: string; status: string; output: string; expires: WallMs } | undefined {
  const file = readObject(raw)
  if (file === undefined || readString(file.CheckID) === '' || readString(file.Status) === '') return undefined
  return {
    id: readString(file.CheckID),
    status: readString(file.Status),
    output: readString(file.Output),
    expires: readInteger(file.Expires) * 1000,
  }
}
