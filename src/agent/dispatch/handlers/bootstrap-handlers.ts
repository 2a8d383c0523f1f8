/**
 * Bootstrap RPCs for agents that have no certificate yet. Auto-encrypt issues a certificate and is authorized by an ACL
 * token. Auto-config also returns the agent's configuration and is authorized by a JWT that the servers' configuration
 * trusts. Source: Consul's agent/consul/auto_encrypt_endpoint.go, auto_config_endpoint.go, auto_config_backend.go.
 */

import { formatGoDuration } from '../../../base/go/duration.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { messageOf } from '../../../base/message-of.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import { assertionsHold } from '../../../core/login/claim-assertions.ts'
import type { Identity } from '../../../core/login/identity.ts'
import { nodeTokenCommand } from '../../../core/methods/acl/node-token.ts'
import { writtenToken } from '../../../core/methods/acl/token.ts'
import { connectCaMethods, throwConnectDisabled } from '../../../core/methods/mesh/connect-ca.ts'
import type { Env } from '../../../core/methods/table.ts'
import type { Store } from '../../../core/store/store.ts'
import { AUTO_CONFIG_TOKEN_PREFIX } from '../../../model/acl/acl.ts'
import type {
  AutoConfigAcl,
  AutoConfigGossip,
  AutoConfigRequest,
  AutoConfigTls,
} from '../../../model/cluster/auto-config.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { IndexedCaRoots } from '../../../model/mesh/connect-ca.ts'
import type { Args, Caller, Method } from '../../../model/rpc.ts'
import type { Validators } from '../../acl/login/validators.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { Authorization } from '../../config/blocks/auto-config.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { AgentTls } from '../../network/tls/tls.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Handlers } from '../routing.ts'
import type { LeaderCa } from './ca-handlers.ts'

type BootstrapHandlers = Pick<Handlers, 'AutoEncrypt.Sign' | 'AutoConfig.InitialConfiguration'>

export interface BootstrapHandlersDeps {
  config: RuntimeConfig
  store: Store
  replica: Pick<Replica, 'propose'>
  pools: Pick<Pools, 'lan' | 'lanMembers'>
  validators: Validators
  env: Env
  authorize: Authorize
  ca: LeaderCa
  tls: Pick<AgentTls, 'clientSettings'>
}

/** The handlers that run on the leader. `bootstrapCaller` has the checks that any server makes first. */
export function bootstrapHandlers(deps: BootstrapHandlersDeps): BootstrapHandlers {
  const { config, store, replica, pools, validators, env, authorize, ca } = deps
  const tlsSettings = () => deps.tls.clientSettings()
  const { datacenter, primaryDatacenter, acl } = config

  function roots(): IndexedCaRoots {
    return store.read((txn) => ({ ...connectCaMethods['ConnectCA.Roots'].run(txn), LastContact: 0, KnownLeader: true }))
  }

  async function tokenFor(node: string): Promise<string> {
    const description = AUTO_CONFIG_TOKEN_PREFIX + quoteGo(node)
    const command = store.read((txn) => nodeTokenCommand(txn, node, description, env))
    const { result } = await replica.propose(command)
    if (result.kind !== 'failed') return writtenToken(store, command).SecretID
    throw refused(`Failed to generate an ACL token for node ${quoteGo(node)}: ${result.message}`)
  }

  async function aclFor(node: string): Promise<AutoConfigAcl> {
    const goDuration = (ms: Millis) => formatGoDuration(ms * NANOS_PER_MS)
    const emptyTokens = { InitialManagement: '', Replication: '', AgentRecovery: '', Default: '' }
    return {
      Enabled: acl.enabled,
      PolicyTTL: goDuration(acl.policyTtl),
      RoleTTL: goDuration(acl.roleTtl),
      TokenTTL: goDuration(acl.tokenTtl),
      DownPolicy: acl.downPolicy,
      DefaultPolicy: acl.defaultPolicy,
      EnableKeyListPolicy: acl.keyListPolicy,
      Tokens: acl.enabled ? { ...emptyTokens, Agent: await tokenFor(node) } : null,
      EnableTokenPersistence: false,
    }
  }

  function gossip(): AutoConfigGossip {
    const key = pools.lan.key()
    const { verifyIncoming: VerifyIncoming, verifyOutgoing: VerifyOutgoing } = config.gossip
    const servers = pools.lanMembers().filter(({ tags }) => isServer(tags))
    return {
      Encryption:
        key === undefined ? null : { Key: Buffer.from(key).toString('base64'), VerifyIncoming, VerifyOutgoing },
      RetryJoinLAN: servers.map(({ addr, port }) => joinHostPort(addr, port)),
    }
  }

  function tls(): AutoConfigTls {
    const { options, verifyOutgoing } = config.tls.internalRpc
    return {
      VerifyOutgoing: verifyOutgoing,
      VerifyServerHostname: tlsSettings().verifyServerHostname,
      CipherSuites: options.ciphers.join(','),
      MinVersion: options.minVersion.replace(/^TLSv1(?:\.(\d))?$/, (_, minor = '0') => `tls1${minor}`),
    }
  }

  return {
    async 'AutoEncrypt.Sign'({ CSR, Token }) {
      const { caPems, verifyServerHostname: VerifyServerHostname } = tlsSettings()
      const authorizer = await authorize(Token)
      const ConnectCARoots = roots()
      const IssuedCert = await ca.sign(CSR, authorizer)
      return { IssuedCert, ConnectCARoots, ManualCARoots: [...caPems], GossipKey: '', VerifyServerHostname }
    },

    async 'AutoConfig.InitialConfiguration'(args) {
      const { authorization } = config.autoConfig
      if (authorization === undefined) throw refused('Auto Config is disabled')
      await checkClaims(validators, authorization, args)
      const { Node, Segment, Partition, CSR } = args
      if (Node === '') throw refused('Cannot generate auto config response without a node name')
      const names = { Datacenter: datacenter, PrimaryDatacenter: primaryDatacenter, NodeName: Node }
      const connectEnabled = config.connect.enabled
      const Certificate = connectEnabled && CSR !== '' ? await ca.sign(CSR, onlyNode(Node)) : null
      return {
        Config: { ...names, SegmentName: Segment, Partition, Gossip: gossip(), TLS: tls(), ACL: await aclFor(Node) },
        CARoots: connectEnabled ? roots() : null,
        Certificate,
        ExtraCACertificates: connectEnabled ? [...tlsSettings().caPems] : null,
      }
    },
  }
}

/** Authorizer that allows a certificate for this node only. */
function onlyNode(node: string): Authorizer {
  return { allowed: (resource, access, name) => resource === 'node' && access === 'write' && name === node, all: false }
}

async function checkClaims(
  validators: Validators,
  authorization: Authorization,
  request: AutoConfigRequest,
): Promise<void> {
  const { Node, Segment, Partition, JWT } = request
  const method = { ...METHOD_DEFAULTS, ...authorization.method }
  let identity: Identity
  try {
    identity = await (await validators.get(method)).identify(JWT)
  } catch (error) {
    throw denied(`Failed JWT authorization: ${messageOf(error)}`, error)
  }
  const names = { node: Node, segment: Segment, partition: Partition || 'default' }
  if (!assertionsHold(authorization.assertions, names, identity)) throw denied('Failed JWT claim assertion')
}

/** Defaults for the auth method fields that the configuration does not set. */
const METHOD_DEFAULTS = {
  DisplayName: '',
  Description: '',
  MaxTokenTTL: 0,
  TokenLocality: '',
  CreateIndex: 0,
  ModifyIndex: 0,
} as const

function denied(reason: string, cause?: unknown): ConsulError {
  return new ConsulError('permission-denied', `Permission denied: ${reason}`, { cause })
}

/**
 * @returns the caller for connections without a certificate: it validates a request locally and then forwards it to the
 *   leader
 */
export function bootstrapCaller(caller: Pick<Caller, 'call'>, config: RuntimeConfig): Caller {
  const { datacenter, connect, autoConfig } = config

  function check(method: Method, { Datacenter = '' }: { Datacenter?: string }): void {
    if (method.startsWith('Enrollment.')) return
    if (method === 'AutoConfig.InitialConfiguration') {
      if (Datacenter === '' || Datacenter === datacenter) return
      const reason = 'agent auto configuration cannot target a remote datacenter'
      throw refused(`invalid datacenter ${quoteGo(Datacenter)} - ${reason}`)
    }
    if (!connect.enabled) throwConnectDisabled()
    if (!autoConfig.signs) throw refused('AutoEncrypt.AllowTLS must be enabled in order to use this endpoint')
    if (Datacenter === datacenter) return
    const detail = `client_dc='${Datacenter}' server_dc='${datacenter}'`
    throw refused(`mismatched datacenter (${detail}); check client has same datacenter set as servers`)
  }

  return {
    async call(method, args, context) {
      check(method, args as { Datacenter?: string })
      return caller.call(method, { ...args, Datacenter: datacenter } as Args<typeof method>, context)
    },
    peek: () => undefined,
  }
}
