/** The RPC handlers that create, list and revoke join tokens. */
import type { Millis } from '../../base/text/units.ts'
import type { StoredJoinToken } from '../../core/enrollment/admission.ts'
import { isAlive } from '../../core/enrollment/versions.ts'
import { requirePermission } from '../../core/methods/errors.ts'
import { pollUntil } from '../../host/sleep.ts'
import {
  type CreatedJoinToken,
  type CreateJoinTokenRequest,
  type JoinToken,
  nodeNameProblem,
} from '../../model/cluster/enrollment.ts'
import { refused } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import { fingerprintOf, formatJoinToken, hashOf, randomHex, SECRET_BYTES, TOKEN_ID_BYTES } from './secrets.ts'
import { type EnrolledServer, type EnrollmentHandlers, requireControlOf } from './server.ts'
import { addressesOf, wanServers } from './servers.ts'

const TOKENS_MAX = 10_000
/** An expired token stays this long, so that a machine which uses it learns why it is refused. */
const EXPIRED_KEPT_MS: Millis = 3_600_000
const PRUNED_PER_CREATION = 16
const TTL_MS_MAX: Millis = 3_650 * 86_400_000
/** A script creates a client agent's token right after it has started the servers. */
const START_MS: Millis = 20_000
const POLL_MS: Millis = 250
const EXPIRE_AFTER_MS_MIN: Millis = 1_000

const withoutHashes = ({ SecretHash, Unfinished, TrustVersion, ...token }: StoredJoinToken): JoinToken => token

function tokenRequestProblem(request: CreateJoinTokenRequest): string | undefined {
  const { Role, Node, TTLMillis, UsesMax, Home, ExpireAfterMillis } = request
  if (Role !== 'server' && Role !== 'client') return 'the role must be "server" or "client"'
  if (!(TTLMillis > 0 && TTLMillis <= TTL_MS_MAX)) return 'the TTL must be positive, and at most ten years'
  if (UsesMax < 1) return 'the number of uses must be at least 1'
  if (Home && !/^[a-z0-9_-]{1,128}$/.test(Home))
    return "a datacenter's name consists of a-z, 0-9, dashes and underscores"
  if (ExpireAfterMillis && Role === 'server') return 'only the records of client agents can expire'
  if (ExpireAfterMillis && ExpireAfterMillis < EXPIRE_AFTER_MS_MIN) return 'a record must last for at least a second'
  return Node === '' ? undefined : nodeNameProblem(Node)
}

async function makeRoom({ host, registry }: EnrolledServer): Promise<void> {
  const all = registry.tokens()
  const isFull = all.length >= TOKENS_MAX
  const isUseless = ({ ExpiresAt, Uses, UsesMax }: JoinToken) =>
    Date.parse(ExpiresAt) < host.date() - (isFull ? 0 : EXPIRED_KEPT_MS) || (isFull && Uses >= UsesMax)
  const useless = all.filter(isUseless).slice(0, PRUNED_PER_CREATION)
  if (isFull && useless.length === 0) throw refused(`there are ${TOKENS_MAX} valid join tokens: revoke some`)
  await Promise.all(useless.map(({ ID }) => registry.deleteToken(ID)))
}

async function isRunning(
  { host, pools, registry }: EnrolledServer,
  datacenter: string,
  waitMs: Millis,
): Promise<boolean> {
  const names = registry.servers(datacenter).map(({ Node }) => `${Node}.${datacenter}`)
  const isAlive = () => names.some((name) => pools.wan?.serf.member(name)?.status === 'alive')
  return names.length > 0 && pollUntil(host, isAlive, { intervalMs: POLL_MS, timeoutMs: waitMs })
}

/** A datacenter that runs admits its own machines. Until then, the primary admits its servers. */
async function createToken(
  server: EnrolledServer,
  request: CreateJoinTokenRequest,
  context: CallContext,
): Promise<CreatedJoinToken> {
  const { config, pools, authorize, callRemote } = server
  const authorizer = await authorize(request.Token)
  requireControlOf(request.Role, authorizer)
  const problem = tokenRequestProblem(request)
  if (problem !== undefined) throw refused(`invalid join token: ${problem}`)
  const home = request.Home || config.datacenter
  if (home !== config.datacenter) {
    const forward = (Datacenter: string) =>
      callRemote(Datacenter, 'Operator.JoinTokenCreate', { ...request, Datacenter }, { signal: context.signal })
    if (await isRunning(server, home, request.Role === 'client' ? START_MS : 0)) return forward(home)
    if (request.Role !== 'server')
      throw refused(`no enrolled server of ${home} is running: start one, or add the first with -server`)
    if (!server.acls.isPrimary)
      throw refused(`create the first servers of ${home} in the primary datacenter, ${config.primaryDatacenter}`)
    if (pools.wan === undefined) throw refused('another datacenter needs the WAN pool, which ports.serf_wan turns off')
  }
  return storeToken(server, { ...request, Home: home }, authorizer.accessor ?? '', context)
}

async function storeToken(
  server: EnrolledServer,
  { Role, Node, TTLMillis, UsesMax, Home: home, ExpireAfterMillis }: CreateJoinTokenRequest & { Home: string },
  CreatedBy: string,
  context: CallContext,
): Promise<CreatedJoinToken> {
  const { config, host, pools, enrollment, registry, log } = server
  const issuer = config.datacenter
  const TrustVersion = enrollment.own.current.Trust.Version
  if (Role === 'server' && TrustVersion < (enrollment.own.ledger.SafeVersion ?? 0))
    throw refused('no server can join until the leaked CA is replaced: run consul cluster rotate -ca')
  const [ID, secret] = [randomHex(host.random, TOKEN_ID_BYTES), randomHex(host.random, SECRET_BYTES)]
  const ExpiresAt = new Date(host.date() + TTLMillis).toISOString()
  const options = { ...(home !== issuer && { Datacenter: home }), ...(ExpireAfterMillis && { ExpireAfterMillis }) }
  const token = { ID, Role, Node, ExpiresAt, Uses: 0, UsesMax, CreatedBy, ...options }
  await registry.change(context, async () => {
    await makeRoom(server)
    await registry.putToken({ ...token, SecretHash: hashOf(secret), TrustVersion, Unfinished: [] })
  })
  log.info('created a join token', {
    join_id: ID,
    role: Role,
    datacenter: home,
    expiration: ExpiresAt,
    accessor: CreatedBy,
  })
  const caFingerprint = fingerprintOf(enrollment.own.current.Trust.Roots[0]!)
  const datacenters = home === config.primaryDatacenter ? undefined : { issuer, home }
  const Token = formatJoinToken({ role: Role, caFingerprint, id: ID, secret, datacenters })
  const servers =
    home === issuer
      ? addressesOf(pools.lanServers().filter(isAlive))
      : wanServers(pools).filter((each) => each.Datacenter === issuer)
  return { ...token, Datacenter: home, Token, Servers: servers.map(({ RPC }) => RPC) }
}

export function tokenHandlers(server: EnrolledServer) {
  const { registry, authorize, log } = server
  return {
    'Operator.JoinTokenCreate': (request, context = {}) => createToken(server, request, context),

    async 'Operator.JoinTokenList'({ Token }) {
      requirePermission(await authorize(Token), 'acl', 'read', '')
      const tokens = registry.tokens().map(withoutHashes)
      return { Tokens: tokens.sort((a, b) => (a.ExpiresAt < b.ExpiresAt ? -1 : 1)) }
    },

    async 'Operator.JoinTokenRevoke'({ Token, Name }, context = {}) {
      const authorizer = await authorize(Token)
      requirePermission(authorizer, 'acl', 'write', '')
      return registry.change(context, async () => {
        if (registry.token(Name) === undefined) return { Found: false }
        await registry.deleteToken(Name)
        log.info('revoked a join token', { join_id: Name, accessor: authorizer.accessor ?? '' })
        return { Found: true }
      })
    },
  } satisfies Partial<EnrollmentHandlers>
}
