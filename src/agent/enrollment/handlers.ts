/** Assembles the RPC handlers of an enrolled server, and its duty as the leader. */

import { type Disposables, stop } from '../../base/disposables.ts'
import { isAlive, isMajority } from '../../core/enrollment/versions.ts'
import { requirePermission } from '../../core/methods/errors.ts'
import type { ServerFeature } from '../dispatch/server-feature.ts'
import { OwnedAcls } from './acls.ts'
import { ClientKeys } from './client-keys.ts'
import { confirmNodes } from './confirmations.ts'
import { enrollmentDuty } from './duty.ts'
import { Federation } from './federation.ts'
import { Followers } from './followers.ts'
import { Grants } from './grants.ts'
import { memberHandlers } from './member-handlers.ts'
import { NodeHandlers } from './node-handlers.ts'
import { Registry } from './registry.ts'
import type { RemoteDeps } from './remote-followers.ts'
import { Rotations } from './rotations.ts'
import { copyToLedger } from './saved-ledger.ts'
import { hashOf } from './secrets.ts'
import { type EnrolledServer, type EnrollmentHandlers, requireControlOf } from './server.ts'
import { tokenHandlers } from './token-handlers.ts'

type HandlersDeps = Pick<EnrolledServer, 'config' | 'host' | 'signer' | 'tls'> & { disposables: Disposables }

interface EnrollingServer extends Pick<EnrolledServer, 'raft' | 'pools'> {
  acls: Pick<EnrolledServer, 'authorize'>
  forwarding: Pick<EnrolledServer, 'callRemote'>
  dispatch: { isReady(): boolean }
  local: { leaderChanged(): void }
}

export interface ServerEnrollment extends ServerFeature<keyof EnrollmentHandlers> {
  /** Registers this server in a new cluster. @returns the secret of the cluster's first management token */
  foundCluster(): Promise<string>
}

export function openServerEnrollment(
  { config, host, signer, tls, disposables }: HandlersDeps,
  enrollment: EnrolledServer['enrollment'],
  { raft, pools, acls: { authorize }, forwarding: { callRemote }, dispatch, local }: EnrollingServer,
): ServerEnrollment {
  const isLeading = () => dispatch.isReady()
  const voters = () =>
    raft.replica.status().configuration.servers.flatMap(({ id, suffrage }) => (suffrage === 'voter' ? id : []))
  const isConnected = () => isMajority(pools.lanServers(), voters(), isAlive)
  const registry = new Registry({ datacenter: config.datacenter, host, raft, pools, own: enrollment.own, isLeading })
  const { signal } = disposables.adopt(new AbortController(), (stopped) => stopped.abort())
  const parts = { config, host, signer, tls, enrollment, raft, pools, registry, log: host.log.named('enrollment') }
  const server = {
    ...parts,
    clientKeys: new ClientKeys(),
    acls: new OwnedAcls(parts),
    signal,
    authorize,
    callRemote,
    isLeading,
    voters,
    isConnected,
  }
  enrollment.attach({ pools, isConnected, onRegistered: local.leaderChanged })
  disposables.defer(raft.store.onReplace(enrollment.refreshSoon))
  disposables.defer(copyToLedger(server))
  const grants = new Grants(server)
  const nodes = new NodeHandlers(server, grants)
  const followers = new Followers(server, grants)
  const federation = new Federation(server, followers)
  const handlers: EnrollmentHandlers = {
    'Enrollment.Describe': nodes.describe,
    'Enrollment.Join': nodes.join,
    'Enrollment.Refresh': nodes.refresh,
    ...tokenHandlers(server),
    ...memberHandlers(server, grants),
    ...rotationHandlers({ server, followers, federation }),
  }
  const duty = disposables.adopt(enrollmentDuty(server, federation), stop)
  return { handlers, duty, foundCluster: () => foundCluster(server) }
}

async function foundCluster({ config, host, enrollment, registry, acls }: EnrolledServer): Promise<string> {
  const { Claim } = enrollment.own.current
  const { Node, Role, Credential, Voucher } = Claim
  const JoinedAt = Voucher?.JoinedAt ?? host.date()
  const record = { Node, Role, CredentialHash: hashOf(Credential), JoinedAt, From: config.advertiseAddr, TokenID: '' }
  await registry.changeBeforeServing(async () => {
    await acls.createNodeTokens(Claim)
    await registry.putNode(record)
  })
  return enrollment.managementToken()
}

function rotationHandlers(deps: RemoteDeps) {
  const { config, registry, authorize, callRemote, log } = deps.server
  const rotations = new Rotations(deps)
  const Datacenter = config.primaryDatacenter
  const followsPrimary = () => registry.otherDatacenters().includes(Datacenter)

  async function authorizeRotation(token: string | undefined): Promise<void> {
    const authorizer = await authorize(token)
    requirePermission(authorizer, 'operator', 'write', '')
    requirePermission(authorizer, 'keyring', 'write', '')
  }

  return {
    async 'Operator.Rotate'(request, context = {}) {
      await authorizeRotation(request.Token)
      if (!followsPrimary()) return rotations.advance(request, context)
      return callRemote(Datacenter, 'Operator.Rotate', { ...request, Datacenter }, { signal: context.signal })
    },

    async 'Operator.RotationStatus'({ Token, Trust }) {
      await authorizeRotation(Token)
      return rotations.status(Trust)
    },

    async 'Operator.ConfirmNodes'(request, context = {}) {
      const authorizer = await authorize(request.Token)
      requireControlOf('server', authorizer)
      if (request.Exclusive && followsPrimary())
        return callRemote(Datacenter, 'Operator.ConfirmNodes', { ...request, Datacenter }, { signal: context.signal })
      const result = await confirmNodes(deps.server, deps.federation, request, context)
      const [confirmed, unconfirmed] = [result.Confirmed.join(' '), result.Unconfirmed.join(' ')]
      log.info('an operator has confirmed nodes', { confirmed, unconfirmed, accessor: authorizer.accessor ?? '' })
      return result
    },
  } satisfies Partial<EnrollmentHandlers>
}
