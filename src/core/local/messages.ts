/** Input and effect types of the local core. */

import type { Fields, Level } from '../../base/logging/log.ts'
import type { Millis, WallMs } from '../../base/text/units.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { CheckSettings, Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import type { ConditionalTag } from '../../model/catalog/conditional-tags.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Locality } from '../../model/catalog/node.ts'
import type { Origin } from '../../model/catalog/origin.ts'
import type { StrictTags } from '../../model/catalog/roles.ts'
import type { CentralConfigRequest, CentralDefaults } from '../../model/config-entries/central-config.ts'
import type { ErrorCode, ErrorKind } from '../../model/errors.ts'
import type { PortRange } from '../../model/mesh/sidecar.ts'
import type { Args, Reply } from '../../model/rpc.ts'
import type { LocalHandover } from './handover-format.ts'
import type { UnsyncedTraffic } from './unsynced-traffic.ts'

/** The agent's token, and the fallback tokens for services and checks that have none. */
export interface LocalTokens {
  agent(): string
  /** The default token. */
  user(): string
  /** The token for services and checks from configuration files. */
  configured(): string
}

/** What the core knows of gossip (unsynced-reporter.ts). */
export interface UnsyncedChannel {
  /** The tag with which the agent has started. */
  initial: string | undefined
  /** The length that the tag may have. */
  room(): number
  traffic: Omit<UnsyncedTraffic, 'observe'>
}

/** A deregistration that the agent has reported by gossip, and that the catalog may still lack. */
export interface UnsyncedRemoval {
  id: string
  /** The service's name in the catalog. */
  name: string
  token: string
}

/** What an agent could not find out again after a restart, since the catalog lacks it or its token may not read it. */
export interface UnsyncedRecord {
  removals: UnsyncedRemoval[]
  /** The instances that it has reported for a lost role, with the tags that the catalog may show. */
  lostRoles: { id: string; tags: string[] }[]
  /** See `LocalState.withdrawnChecks`. */
  withdrawnChecks: string[]
}

/** This node's identity in the catalog, and the settings of the local core. */
export interface LocalSettings {
  nodeId: string
  nodeName: string
  datacenter: string
  /** The Consul version, published in the node metadata. */
  version: string
  /** The advertised address. */
  address: string
  taggedAddresses: Record<string, string>
  meta: Record<string, string>
  /** Where the node runs. Services without their own inherit it. */
  locality?: Locality | undefined
  /** Interval between full syncs, before staggering. */
  syncInterval: Millis
  /** Delay for syncing an output change without a status change; 0 for no delay. */
  checkUpdateInterval: Millis
  discardCheckOutput: boolean
  checkOutputMaxSize: number
  /** The ports that are assigned to exposed checks. */
  exposePorts: PortRange
  /** Whether proxies and gateways get defaults from config entries. */
  centralConfig: boolean
  /** Each returns "" if the token is not set. May be absent if ACLs are not used. */
  tokens?: LocalTokens
  /** If so, the servers hide rows from an agent without a token, and do not say so. */
  aclsEnabled?: boolean
  /** Whether a conditional tag that was registered over HTTP may run a program. */
  remoteScripts?: boolean
  /** Why the servers cannot store a service at present, if so. */
  refusal?(service: NodeService): string | undefined
  /** Without it, no `announce` effects are emitted. */
  unsyncedTag?: UnsyncedChannel
  /** Whether every server reads unsynced reports, so that any leader removes the checks when a report ends. */
  serversReadReports?(): boolean
  /** Whether every server has `Catalog.UpdateCheck`. */
  serversUpdateChecks?(): boolean
  /** Whether registrations are persisted. If false, no `store` effects are emitted. */
  durable: boolean
}

export interface LocalCheckRegistration {
  /** For a service's check, an empty ID or name gets a default. */
  check: HealthCheck
  run: CheckSettings
  token: string
}

/** Where a service gets tags besides its declared ones. */
export interface TagSources {
  /** If a request omits them, the service keeps those that it has, as it keeps its checks. */
  conditionalTags?: readonly ConditionalTag[] | undefined
  /** Set if they come from the configuration. They then last only as long as it has them, like its checks. */
  areConfigured?: boolean | undefined
  /** For a sidecar that inherits its tags: the ID of its service. */
  tagsFrom?: string | undefined
}

export interface LocalServiceRegistration extends TagSources {
  service: NodeService
  checks: LocalCheckRegistration[]
  token: string
  /** Removes the service's existing checks that are not listed here. */
  replaceExistingChecks: boolean
  /** The service's central defaults, if already fetched. */
  defaults?: CentralDefaults | undefined
}

/** The services and checks from the configuration. Replaces the previously loaded set. */
export interface LocalDefinitions {
  services: LocalServiceRegistration[]
  checks: LocalCheckRegistration[]
  meta: Record<string, string>
  discardCheckOutput: boolean
  strictTags?: readonly StrictTags[]
}

/** Parsed JSON of the files in the data directory, not yet validated. */
export interface PersistedFiles {
  services: unknown[]
  checks: unknown[]
  states: unknown[]
  /** Central defaults of services. */
  configs: unknown[]
}

/** Why the servers did not accept a request's changes. */
export interface Refusal {
  code: ErrorCode
  message: string
}

/** A request, which gets a `refused` effect with the same ticket, or `done` and later `answer`. */
export type LocalRequest = { ticket: number } & (
  | { kind: 'register-service'; registration: LocalServiceRegistration; sidecar?: LocalServiceRegistration | undefined }
  | { kind: 'deregister-service'; id: string; origin?: Origin | undefined }
  | { kind: 'register-check'; registration: LocalCheckRegistration }
  | { kind: 'deregister-check'; id: string; origin?: Origin | undefined }
  /**
   * Loads the configured services and checks atomically: nothing changes if it is rejected. At startup it precedes
   * `restore`.
   */
  | { kind: 'load'; definitions: LocalDefinitions }
  /**
   * Enables or disables maintenance mode, which is a critical check. It applies to a service, or to the node if
   * `service` is "".
   */
  | { kind: 'maintain'; service: string; enable: boolean; reason: string; token: string; origin?: Origin | undefined }
  /** Updates a TTL check. `date` is the current wall-clock time, for the persisted expiry. */
  | { kind: 'update-check'; id: string; status: string; output: string; date: WallMs }
)

/** The health of a remote node that an alias check follows. */
export interface NodeHealth {
  checks: readonly HealthCheck[]
  /** Whether the service is registered, with or without checks. */
  exists: boolean
}

export type LocalInput =
  | LocalRequest
  /**
   * Sent after each `done` effect, to report whether the request's files were stored. If they were not, a registration
   * is undone.
   */
  | { kind: 'written'; ticket: number; ok: boolean }
  /**
   * Restores the persisted registrations. Precedes `start`. After an `outage`, the statuses in the catalog are too old
   * to be kept. A restart in place has a `handover`.
   */
  | {
      kind: 'restore'
      files: PersistedFiles
      date: WallMs
      outage?: boolean
      /** When the previous process last ran, if that is known and was no outage. */
      stoppedAt?: WallMs | undefined
      handover?: LocalHandover | undefined
      unsynced?: UnsyncedRecord
    }
  /** The listeners are open. Starts anti-entropy, the early attempts of the restored checks, and paused TTLs. */
  | { kind: 'start' }
  /** Stops anti-entropy because the node is leaving. */
  | { kind: 'stop' }
  /** A restart in place has begun, and the agent takes no further request. */
  | { kind: 'drain' }
  /** An update of this TTL check waits for the lookup of its token. */
  | { kind: 'update-delayed'; id: string }
  /** That update has been refused, or has been passed on. */
  | { kind: 'update-decided'; id: string }
  /** A new leader or server has appeared. */
  | { kind: 'leader-changed' }
  /** The cluster may have taken this node for gone, or for another. */
  | { kind: 'readmitted' }
  /** The agent's tokens changed, so denied syncs may now succeed. */
  | { kind: 'tokens-changed' }
  /** The token `from`, which has registered the check, has been replaced by `to`, with which the check is updated. */
  | { kind: 'token-rotated'; check: string; from: string; to: string }
  /** Whether the agent's present token may read every service, including those that are not registered yet. */
  | { kind: 'agent-token-resolved'; readsAllServices: boolean }
  /** The cluster size, which scales the sync interval. */
  | { kind: 'cluster-size'; nodes: number }
  | { kind: 'reply'; id: number; reply: Reply<SyncMethod> }
  /** `accessor` is the accessor ID of a denied token, if known. */
  | {
      kind: 'failed'
      id: number
      code: ErrorCode
      errorKind?: ErrorKind | undefined
      message: string
      accessor?: string
    }
  | { kind: 'probed'; attempt: number; result: ProbeResult }
  | { kind: 'alias-answer'; request: number; health: NodeHealth }
  /** The central defaults of a watched service. */
  | { kind: 'central-defaults'; id: string; defaults: CentralDefaults }
  /** The servers denied the request for a watched service's central defaults. */
  | { kind: 'central-denied'; id: string }
  | { kind: 'alias-failed'; request: number; message: string }

export type SyncMethod =
  'Catalog.NodeServiceList' | 'Health.NodeChecks' | 'Catalog.Register' | 'Catalog.Deregister' | 'Catalog.UpdateCheck'

/** An RPC to perform. Report `reply` or `failed` with the same ID. Calls may overlap. */
export interface LocalCall<M extends SyncMethod = SyncMethod> {
  kind: 'call'
  id: number
  method: M
  args: Args<M>
}

export type PersistFolder = 'services' | 'services/configs' | 'checks' | 'checks/state'

export interface FileChange {
  folder: PersistFolder
  id: string
  /** Without one, the file is removed. */
  value?: unknown
  /** The state of a TTL check whose file has this status already. No request waits for it. */
  isRenewal?: true
}

export type LocalEffect =
  | LocalCall
  /** Change these JSON files atomically. `ticket` is the request that caused it. */
  | { kind: 'store'; changes: FileChange[]; ticket: number | undefined }
  /** Run a probe. Always report `probed` within its timeout, unless it is abandoned. */
  | { kind: 'probe'; attempt: number; check: string; probe: Probe }
  | { kind: 'abandon'; attempt: number }
  /** Watch a node's health. Report `alias-answer` now and on each change, or `alias-failed`, until it is abandoned. */
  | { kind: 'watch-alias'; request: number; node: string; service: string; token: string }
  | { kind: 'abandon-alias'; request: number }
  /**
   * Watch a service's central defaults, and report `central-defaults` now and on each change until `unfollow-defaults`.
   */
  | { kind: 'follow-defaults'; id: string; request: CentralConfigRequest }
  | { kind: 'unfollow-defaults'; id: string }
  /** A probe has changed a service's tags, which those who watch the service must learn. */
  | { kind: 'retagged'; id: string }
  /** Set or remove the unsynced report. */
  | { kind: 'announce'; text: string | undefined }
  /** Replace these parts of the record for the next `restore`. */
  | { kind: 'record'; changes: Partial<UnsyncedRecord> }
  /** The request took effect. Report `written` once its `store` effect has completed. */
  | { kind: 'done'; ticket: number }
  /** Respond to the caller. With a refusal, the request has been undone. */
  | { kind: 'answer'; ticket: number; refusal: Refusal | undefined }
  | { kind: 'refused'; ticket: number; message: string }
  /** `part` is the suffix of the logger name. */
  | { kind: 'log'; part: '' | 'anti_entropy'; level: Level; message: string; fields: Fields }

/** Shared by the components of the local core. */
export interface LocalContext {
  settings: LocalSettings
  emit(effect: LocalEffect): void
  /** Write and delete a file of the data directory, if there is one. */
  persist(folder: PersistFolder, id: string, value: unknown): void
  forget(folder: PersistFolder, id: string): void
  /** See `FileChange.isRenewal`. */
  renew(check: string, state: unknown): void
  log(level: Level, message: string, fields?: Fields, part?: 'anti_entropy'): void
}
