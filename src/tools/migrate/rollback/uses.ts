/** What Consul does with each feature that it lacks (model/features.ts), and the record of those that are in use. */
import { type ConfigEntry, isConfigKind } from '../../../model/config-entries/config-entry.ts'
import { laterParts } from '../../../model/config-entries/later-uses.ts'
import { FEATURES, type Feature, type FeatureInfo } from '../../../model/features.ts'
import type { Version } from '../../../model/fields.ts'
import { type Finding, isBefore, Names } from './finding.ts'

/** `stored`: what Consul does with it. `notStored`: why no stored data needs a finding. */
type Fate = { stored: string } | { notStored: string }

const ENTRY_SETTINGS: Fate = { stored: 'Consul drops or ignores them, even those for TLS and authorization' }
const IN_REQUESTS: Fate = { notStored: 'only requests use it' }
const NEGOTIATED: Fate = { notStored: 'agents use it only while all servers have it' }
const IN_SETTINGS: Fate = { notStored: 'it is set in the block proconsul' }

export const FATES: Readonly<Record<Feature, Fate>> = {
  'templated-policies': { stored: 'they grant nothing in Consul, so link ordinary policies' },
  'policy-bindings': { stored: 'a login that matches one fails in Consul, so bind roles' },
  'service-ports': { stored: 'Consul keeps only the default port' },
  'entries-1.17': ENTRY_SETTINGS,
  'entries-1.18': ENTRY_SETTINGS,
  'entries-1.19': ENTRY_SETTINGS,
  'entries-1.20': ENTRY_SETTINGS,
  'entries-1.21': ENTRY_SETTINGS,
  'entries-1.22': ENTRY_SETTINGS,
  'entries-2.0': ENTRY_SETTINGS,
  'entries-2.1': ENTRY_SETTINGS,
  'kv-history': { stored: 'Consul keeps only the current values' },
  'kv-expiry': { stored: 'Consul keeps the keys, and never deletes them' },
  'kv-paging': IN_REQUESTS,
  'cluster-peering': { stored: 'this Consul cannot load them, so delete them' },
  // External checks are set in the block proconsul. In the catalog, they look like those of consul-esm.
  agentless: { stored: 'Consul neither renews nor expires these checks, so they keep their status' },
  'instance-selection': IN_SETTINGS,
  'feature-gates': { stored: 'Consul ignores them' },
  'token-names': { stored: 'Consul drops the names, and the tokens keep working' },
  'session-checks': { stored: 'they keep their status, whatever happens to the session' },
  'virtual-ip-ranges': { stored: 'Consul uses 240.0.0.0/4: in DNS at once, and for a proxy when it registers again' },
  'exactly-once': NEGOTIATED,
  drains: { stored: 'Consul puts some of them back into service and leaves others out, so stop the drains' },
  'renewal-batches': NEGOTIATED,
  'unsynced-reports': NEGOTIATED,
  'unsynced-causes': NEGOTIATED,
  'template-conditions': { stored: 'this Consul may be unable to load them, so delete them' },
  'session-creators': { notStored: 'Consul drops the field, and the sessions keep working' },
  'login-identities': { stored: 'Consul drops them, and the tokens keep working' },
  'check-updates': NEGOTIATED,
  'token-rotation': { notStored: "Consul drops the successor's ID, and ends a rotated token on time" },
  'role-rules': { stored: 'Consul ignores them, so only a token with acl:write can then manage the tokens of teams' },
  'service-failover': { stored: 'Consul answers only with local instances, so remove the declarations' },
  'kv-replication': { stored: 'Consul stops copying, and accepts writes to the copies, so remove the declarations' },
  'acl-cas': IN_REQUESTS,
}

const DNS_TOKEN_SINCE: Version = [1, 17]

/** The entry of the kind `mesh` has no name of its own. */
export const entryName = ({ Kind, Name }: ConfigEntry): string => (Kind === 'mesh' ? Kind : `${Kind} ${Name}`)

/** Collects what is in use, for one finding each. */
export class Uses {
  readonly #consul: Version
  readonly #found = new Map<string, { finding: Finding; names: Names }>()

  /** @param consul the version that is to run */
  constructor(consul: Version) {
    this.#consul = consul
  }

  /** @param name the object that uses it, or "" */
  add(finding: Finding, name: string): void {
    const found = this.#found.get(finding.subject) ?? { finding, names: new Names() }
    this.#found.set(finding.subject, found)
    found.names.add(name)
  }

  addFeature(feature: Feature, name: string): void {
    const { title, consul }: FeatureInfo = FEATURES[feature]
    const fate = FATES[feature]
    if ('stored' in fate && (consul === undefined || isBefore(this.#consul, consul)))
      this.add({ standing: 'lost', subject: title, says: fate.stored }, name)
  }

  /** @param isForServer a client agent only passes the entry on to its proxies, and does not crash on it */
  addEntry(entry: ConfigEntry, isForServer: boolean): void {
    const name = entryName(entry)
    const { uses, unknown } = laterParts(entry)
    for (const { path, since } of uses) {
      if (path !== 'Kind' || !isForServer)
        this.addFeature(`entries-${since.join('.')}` as Feature, path === 'Kind' ? name : `${path} of ${name}`)
      else if (isBefore(this.#consul, since)) {
        const says = 'delete them, then save and restore a snapshot'
        this.add({ standing: 'fails', subject: `${entry.Kind} entries`, says }, entry.Name)
      }
    }
    for (const { path } of isForServer ? unknown : [])
      this.addUnknown(isConfigKind(entry.Kind) ? `${path} of ${name}` : name)
  }

  /** Data of a later Consul, which Proconsul has preserved without knowing it. */
  addUnknown(name: string): void {
    const says = 'an earlier Consul than the one that wrote it drops such fields, and fails on such kinds and records'
    this.add({ standing: 'lost', subject: 'data that Proconsul does not know', says }, name)
  }

  addConditionalTag(serviceId: string, tag: string): void {
    const says = 'Consul registers only the declared tags, so names with these tags stop resolving'
    this.add({ standing: 'lost', subject: 'conditional tags', says }, `${tag} of ${serviceId}`)
  }

  addDnsToken(): void {
    const says = 'Consul answers DNS queries with the default token'
    if (isBefore(this.#consul, DNS_TOKEN_SINCE)) this.add({ standing: 'lost', subject: 'the DNS token', says }, '')
  }

  findings(): Finding[] {
    return [...this.#found.values()].map(({ finding, names }) => ({
      ...finding,
      says: `${names}` === '' ? finding.says : `${names}: ${finding.says}`,
    }))
  }
}
