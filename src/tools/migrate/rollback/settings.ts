/** Finds the settings in an agent's flags and files that Consul rejects. */
import { readFileSync } from 'node:fs'
import { bootstrapEntries } from '../../../agent/config/blocks/bootstrap-entries.ts'
import { decodeSettings } from '../../../agent/config/input/decode.ts'
import {
  type ConfigFormat,
  nodeConfigDisk,
  parseSource,
  readSources,
  type SourceText,
} from '../../../agent/config/input/files.ts'
import { AGENT_FLAGS } from '../../../agent/config/input/flags.ts'
import type { Settings } from '../../../agent/config/input/settings.ts'
import { isMap } from '../../../base/data/is-map.ts'
import { parseGoFlags } from '../../../base/go/flags.ts'
import { messageOf } from '../../../base/message-of.ts'
import { markOf, textOfFile } from '../../../base/text/file-text.ts'
import { laterParts } from '../../../model/config-entries/later-uses.ts'
import { type Finding, unseen } from './finding.ts'
import { entryName } from './uses.ts'

const OWN_BLOCK = 'proconsul'
/** No version of Consul has these. `services` also stands for `service`, and for the sidecars of both. */
const OWN_KEYS = [OWN_BLOCK, 'services.conditional_tags']
/** Other versions than 1.16.4 have these. tables.test.ts fails for a key that is neither listed here nor Consul's. */
const KEYS_OF_OTHER_VERSIONS = `
  acl.disabled_ttl acl.tokens.dns acl_disabled_ttl connect.virtual_ip_cidr_v4 connect.virtual_ip_cidr_v6
  default_intention_policy disable_kv_key_validation feature_gates federation_state_anti_entropy_sync_interval
  http_config.idle_timeout http_config.read_header_timeout http_config.read_timeout http_config.write_timeout
  limits.grpc_max_conns_per_client limits.http_max_request_body_size performance.enable_xds_load_balancing
  raft_prevote_disabled services.locality services.ports telemetry.certificate
  telemetry.disable_per_tenancy_usage_metrics tls.defaults.tls_ecdh_curves tls.grpc.tls_ecdh_curves
  tls.https.tls_ecdh_curves tls.internal_rpc.tls_ecdh_curves`
  .trim()
  .split(/\s+/)

export const REJECTED_KEYS: readonly string[] = [...OWN_KEYS, ...KEYS_OF_OTHER_VERSIONS]

const FLAG_SOURCE = 'the flag -hcl'

export interface SettingFinding extends Finding {
  /** Every version of Consul rejects it. */
  isOwn?: boolean
  /** It is in a flag, which `consul validate` does not see. */
  isFlag?: boolean
}

export interface CheckedSettings {
  findings: SettingFinding[]
  /** Whether a service in the configuration is a proxy or a gateway, or has a sidecar. */
  hasProxies: boolean
}

/** @param args the arguments of `consul agent` */
export function checkSettings(args: readonly string[]): CheckedSettings {
  const { values } = parseGoFlags(AGENT_FLAGS, args)
  const format = (values['config-format'] ?? '') as ConfigFormat
  const checked: CheckedSettings = { findings: [], hasProxies: false }
  const read = (subject: string, sources: () => SourceText[]) => {
    try {
      for (const source of sources()) checkSource(source, checked)
    } catch (error) {
      checked.findings.push(unseen(subject, oneLine(error)))
    }
  }
  const readFile = (subject: string) => {
    const bytes = readFileSync(subject)
    if (markOf(bytes) !== undefined)
      checked.findings.push({ standing: 'fails', subject, says: 'save it as UTF-8 without a byte-order mark' })
    return textOfFile(bytes)
  }
  const disk = { ...nodeConfigDisk, read: readFile }
  for (const path of values['config-file'] ?? []) read(path, () => readSources([path], format, disk).sources)
  read(FLAG_SOURCE, () => (values.hcl ?? []).map((text) => ({ name: FLAG_SOURCE, format: 'hcl', text })))
  return checked
}

const oneLine = (error: unknown) => messageOf(error).replace(/\s+/g, ' ').trim()

function checkSource(source: SourceText, checked: CheckedSettings): void {
  const subject = source.name
  const reject = (what: string, isOwn: boolean) =>
    checked.findings.push({
      standing: 'fails',
      subject,
      says: `remove ${what}`,
      isOwn,
      isFlag: subject === FLAG_SOURCE,
    })
  try {
    const raw = parseSource(source)
    // Consul rejects even a key that is null, which the decoded settings lack.
    for (const [key, parts] of rejectedKeys(raw))
      reject(parts.size === 0 ? key : `the block ${key}, with ${[...parts].join(', ')}`, OWN_KEYS.includes(key))
    const { settings } = decodeSettings(subject, raw)
    checked.hasProxies ||= ((settings.services ?? []) as Settings[]).some(
      ({ kind, connect }) => kind || (connect as Settings | undefined)?.sidecar_service,
    )
    const entries = bootstrapEntries(settings)
    if (typeof entries === 'string') throw new Error(entries)
    for (const entry of entries)
      for (const { path } of laterParts(entry).uses) {
        const name = entryName(entry)
        reject(`${path === 'Kind' ? name : `${path} of ${name}`} from config_entries.bootstrap`, false)
      }
  } catch (error) {
    checked.findings.push(unseen(subject, oneLine(error)))
  }
}

/** @returns the rejected keys, and for our own block also the keys in it */
function rejectedKeys(raw: unknown): Map<string, Set<string>> {
  const found = new Map<string, Set<string>>()
  function visit(value: unknown, block: string): void {
    if (Array.isArray(value)) for (const each of value) visit(each, block)
    if (!isMap(value)) return
    for (const [name, each] of Object.entries(value)) {
      const key = canonicalKey(block, name.toLowerCase())
      if (block === OWN_BLOCK) found.get(block)!.add(name)
      else if (REJECTED_KEYS.includes(key) && !found.has(key)) found.set(key, new Set())
      if (key === OWN_BLOCK || leadsToRejected(key)) visit(each, key)
    }
  }
  visit(raw, '')
  return found
}

const SIDECAR = 'services.connect.sidecar_service'
const leadsToRejected = (block: string) => [...REJECTED_KEYS, SIDECAR].some((key) => key.startsWith(`${block}.`))

export function canonicalKey(block: string, name: string): string {
  const key = block === '' ? name : `${block}.${name}`
  return key === 'service' || key === SIDECAR ? 'services' : key
}
