/**
 * Persists the `auto_config` response as `auto-config.json` in the data directory, so that the agent can restart
 * without the servers, and translates it to configuration settings. The file is Protobuf JSON, as Consul writes it.
 * Source: Consul's agent/auto-config/persist.go, config_translate.go.
 */

import { messageOf } from '../../../base/message-of.ts'
import { isBlank } from '../../../base/text/file-text.ts'
import { DiskHung } from '../../../host/disk/hang-watch.ts'
import type { Disk } from '../../../host/host.ts'
import type { AutoConfigResponse, AutoConfigSettings } from '../../../model/cluster/auto-config.ts'
import type { CaRoot, IssuedCert } from '../../../model/mesh/connect-ca.ts'
import type { GoTime } from '../../../model/time.ts'
import { timeOf } from '../../../model/time.ts'
import { timeJson } from '../../../wire/json/fields.ts'
import { isDiscovery } from '../../config/blocks/auto-join.ts'

const FILE = 'auto-config.json'

/** Protobuf JSON encodes 64-bit integers as strings. */
const indexes = ({ CreateIndex, ModifyIndex }: { CreateIndex: number; ModifyIndex: number }) => ({
  RaftIndex: { CreateIndex: String(CreateIndex), ModifyIndex: String(ModifyIndex) },
})
const timeText = (time: GoTime) => JSON.parse(timeJson(time)) as string

function rootJson({ CreateIndex, ModifyIndex, ...root }: CaRoot): object {
  return {
    ...root,
    SerialNumber: String(root.SerialNumber),
    NotBefore: timeText(root.NotBefore),
    NotAfter: timeText(root.NotAfter),
    RotatedOutAt: timeText(root.RotatedOutAt),
    ...indexes({ CreateIndex, ModifyIndex }),
  }
}

function certificateJson({ CreateIndex, ModifyIndex, ...issued }: IssuedCert): object {
  return {
    ...issued,
    ValidAfter: timeText(issued.ValidAfter),
    ValidBefore: timeText(issued.ValidBefore),
    ...indexes({ CreateIndex, ModifyIndex }),
  }
}

type Credentials = Pick<AutoConfigResponse, 'CARoots' | 'Certificate'>

export function credentialsJson({ CARoots, Certificate }: Credentials): object {
  return {
    CARoots: CARoots && {
      ActiveRootID: CARoots.ActiveRootID,
      TrustDomain: CARoots.TrustDomain,
      Roots: (CARoots.Roots ?? []).map(rootJson),
      QueryMeta: { Index: String(CARoots.Index) },
    },
    Certificate: Certificate && certificateJson(Certificate),
  }
}

export async function persistAutoConfig(disk: Pick<Disk, 'writeFile'>, response: AutoConfigResponse): Promise<void> {
  const json = { ...response, ...credentialsJson(response) }
  await disk.writeFile(FILE, Buffer.from(JSON.stringify(json, omitEmptyReplacer, 3))).catch((error: unknown) => {
    // The write stays queued, and the certificate is in use already.
    if (!(error instanceof DiskHung)) throw error
  })
}

/** Omits empty fields, because older versions reject unknown field names whatever their value. */
function omitEmptyReplacer(_name: string, value: unknown): unknown {
  const isEmpty = value === '' || value === null || (Array.isArray(value) && value.length === 0)
  return isEmpty ? undefined : value
}

interface Raft {
  RaftIndex?: { CreateIndex?: string; ModifyIndex?: string }
}
/** The persisted form, in which a missing field has its zero value. */
type Persisted<T> = Partial<Record<keyof T, unknown>> & Raft

const EMPTY_CERTIFICATE: Omit<IssuedCert, 'ValidAfter' | 'ValidBefore' | 'CreateIndex' | 'ModifyIndex'> = {
  SerialNumber: '',
  CertPEM: '',
  PrivateKeyPEM: '',
  Service: '',
  ServiceURI: '',
  Agent: '',
  AgentURI: '',
  ServerURI: '',
  Kind: '',
  KindURI: '',
}
const EMPTY_ROOT = {
  ID: '',
  Name: '',
  SigningKeyID: '',
  ExternalTrustDomain: '',
  RootCert: '',
  IntermediateCerts: null,
  SigningCert: '',
  SigningKey: '',
  Active: false,
  PrivateKeyType: '',
  PrivateKeyBits: 0,
} as const

/** @returns undefined if the file is missing or empty. @throws Error if it cannot be decoded */
export async function loadAutoConfig(disk: Pick<Disk, 'readFile'>): Promise<AutoConfigResponse | undefined> {
  const bytes = await disk.readFile(FILE)
  if (bytes === undefined || isBlank(bytes)) return undefined
  try {
    const json = JSON.parse(Buffer.from(bytes).toString()) as Partial<AutoConfigResponse>
    const { Config = null, ExtraCACertificates = null } = json
    return { Config, ...parseCredentials(json), ExtraCACertificates }
  } catch (error) {
    throw new Error(`failed to decode persisted auto-config data: ${messageOf(error)}`, { cause: error })
  }
}

export function parseCredentials({ CARoots, Certificate }: Partial<Credentials>): Credentials {
  const index = (CARoots as { QueryMeta?: { Index?: string } } | undefined)?.QueryMeta?.Index
  return {
    CARoots: CARoots
      ? { ...CARoots, Index: Number(index ?? 0), LastContact: 0, KnownLeader: true, Roots: rootsOf(CARoots.Roots) }
      : null,
    Certificate: Certificate ? certificateOf(Certificate as unknown as Persisted<IssuedCert>) : null,
  }
}

const parseIndexes = ({ RaftIndex }: Raft) => ({
  CreateIndex: Number(RaftIndex?.CreateIndex ?? 0),
  ModifyIndex: Number(RaftIndex?.ModifyIndex ?? 0),
})
const timeFrom = (text: unknown) => timeOf(Date.parse(String(text)) || 0)

function rootsOf(json: unknown): CaRoot[] {
  return ((json ?? []) as Persisted<CaRoot>[]).map(({ RaftIndex, ...root }) => ({
    ...EMPTY_ROOT,
    ...(root as Partial<CaRoot>),
    SerialNumber: BigInt(String(root.SerialNumber ?? 0)),
    NotBefore: timeFrom(root.NotBefore),
    NotAfter: timeFrom(root.NotAfter),
    RotatedOutAt: timeFrom(root.RotatedOutAt),
    ...parseIndexes({ ...(RaftIndex && { RaftIndex }) }),
  }))
}

function certificateOf({ RaftIndex, ...issued }: Persisted<IssuedCert>): IssuedCert {
  return {
    ...EMPTY_CERTIFICATE,
    ...(issued as Partial<IssuedCert>),
    ValidAfter: timeFrom(issued.ValidAfter),
    ValidBefore: timeFrom(issued.ValidBefore),
    ...parseIndexes({ ...(RaftIndex && { RaftIndex }) }),
  }
}

/** The persisted form omits empty fields. */
type Sparse<T = AutoConfigSettings> = {
  [K in keyof T]?: T[K] extends object | null ? Sparse<NonNullable<T[K]>> | null : T[K]
}

/** Translates the response to configuration file keys, omitting empty values. */
export function settingsOf(config: Sparse): Record<string, unknown> {
  const { ACL, Gossip, TLS } = config
  const tokens = ACL?.Tokens
  const encryption = Gossip?.Encryption
  return withoutEmpty({
    datacenter: config.Datacenter,
    primary_datacenter: config.PrimaryDatacenter,
    node_name: config.NodeName,
    acl: ACL && {
      enabled: ACL.Enabled,
      policy_ttl: ACL.PolicyTTL,
      role_ttl: ACL.RoleTTL,
      token_ttl: ACL.TokenTTL,
      down_policy: ACL.DownPolicy,
      default_policy: ACL.DefaultPolicy,
      enable_key_list_policy: ACL.EnableKeyListPolicy,
      // Servers send false whatever their own setting, so it is no operator's choice.
      enable_token_persistence: ACL.EnableTokenPersistence || undefined,
      tokens: tokens && {
        initial_management: tokens.InitialManagement,
        agent_recovery: tokens.AgentRecovery,
        replication: tokens.Replication,
        default: tokens.Default,
        agent: tokens.Agent,
      },
    },
    // Only local configuration may run commands or use this machine's cloud credentials.
    retry_join: Gossip?.RetryJoinLAN?.filter((address) => !isDiscovery(address ?? '')),
    encrypt: encryption?.Key,
    encrypt_verify_incoming: encryption?.VerifyIncoming,
    encrypt_verify_outgoing: encryption?.VerifyOutgoing,
    tls: TLS && {
      defaults: {
        verify_outgoing: TLS.VerifyOutgoing,
        tls_cipher_suites: TLS.CipherSuites,
        tls_min_version: TLS.MinVersion?.replace(/^tls1(\d)$/, 'TLSv1_$1'),
      },
      internal_rpc: { verify_server_hostname: TLS.VerifyServerHostname },
    },
  })
}

function withoutEmpty(settings: Record<string, unknown>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(settings).flatMap(([key, value]) => {
      if (value === undefined || value === null || value === '') return []
      const isBlock = typeof value === 'object' && !Array.isArray(value)
      return [[key, isBlock ? withoutEmpty(value as Record<string, unknown>) : value]]
    }),
  )
}
