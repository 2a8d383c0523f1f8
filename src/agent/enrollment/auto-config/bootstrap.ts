/**
 * Bootstraps a client agent that has a CA file but no certificate. It requests a certificate (`auto_encrypt`) or its
 * whole configuration (`auto_config`) from the servers, and retries until one responds. Source: Consul's
 * agent/auto-config.
 */

import { promises as fs } from 'node:fs'
import type { CarryOver } from '../../../base/carry-over.ts'
import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { textOfFile } from '../../../base/text/file-text.ts'
import type { Millis } from '../../../base/text/units.ts'
import { backoffMs } from '../../../base/time/backoff.ts'
import { meshIdText } from '../../../core/mesh/ids.ts'
import type { Address, Disk, Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import type { AutoConfigResponse } from '../../../model/cluster/auto-config.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Args, Reply } from '../../../model/rpc.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import { type AutoConfigClient, withoutPort } from '../../config/blocks/auto-config.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { type DiscoverDeps, discover } from '../../network/discover/discover.ts'
import { resolveJoin } from '../../network/gossip/addresses.ts'
import { previousLanMembers } from '../../network/gossip/serf-snapshot.ts'
import { type BootstrapMethod, bootstrapCall } from '../../network/tls/bootstrap-call.ts'
import type { ExpiryMonitor } from '../../network/tls/expiry.ts'
import type { AgentTls, AutoTlsMaterial } from '../../network/tls/tls.ts'
import { type Attempt, attemptUntilGranted, BACKOFF } from './attempts.ts'
import { loadAutoConfig, persistAutoConfig, settingsOf } from './persist.ts'
import {
  type AgentCertificate,
  loadCertificate,
  type StoredCertificate,
  storeCertificate,
} from './stored-certificate.ts'

/** How long a starting agent waits for the servers before it uses its stored certificate. It outlasts an election. */
const FALLBACK_MS: Millis = 10_000

export interface BootstrapDeps {
  config: RuntimeConfig
  host: DiscoverDeps['host'] & Pick<Host, 'dial' | 'lookup' | 'date'>
  disk: Pick<Disk, 'readFile' | 'writeFile'>
  tls: Pick<AgentTls, 'secureBootstrap' | 'updateAutoTls' | 'reload'>
  tokens: Pick<AgentTokens, 'forAgent' | 'completeConfig'>
  signer: CertSigner
  carryOver?: CarryOver
  expiry: Pick<ExpiryMonitor, 'watchIssued'>
  /** Yields the RPC addresses of an enrolled agent's servers, among them those of the configuration. */
  finder?: { addresses(signal: AbortSignal): AsyncIterable<string> } | undefined
  /** Called if a server does not know the agent's token, which an enrolled agent can have created again. */
  onUnknownToken?: (() => void) | undefined
  /** Reloads the configuration, with these settings at the lowest precedence. */
  reread(received: Record<string, unknown>): RuntimeConfig | Promise<RuntimeConfig>
}

/** A response of the servers that has not taken effect yet. */
export interface Offer {
  certificate: AgentCertificate | undefined
  accept(): Promise<unknown>
}

export interface Bootstrap {
  /** The configuration, including the settings from the servers. */
  config: RuntimeConfig
  reread(): RuntimeConfig | Promise<RuntimeConfig>
  /** The settings that the servers have sent. */
  given(): Record<string, unknown>
  /** Undefined if Connect is disabled: the servers then issue no certificate. */
  certificate: AgentCertificate | undefined
  /** The certificate is a stored one, which the servers may no longer accept, so `rebootstrap` must follow. */
  isProvisional: boolean
  /** Bootstraps again, as after the certificate has expired. The servers known through gossip are tried first. */
  rebootstrap(known: readonly string[], signal: AbortSignal): Promise<AgentCertificate | undefined>
  /** Like `rebootstrap`, but asks each server only once. @returns undefined if none responds */
  offer(known: readonly string[], signal: AbortSignal): Promise<Offer | undefined>
  /** Applies and persists a renewed certificate or new roots. */
  renewed(certified: AgentCertificate): Promise<void>
}

/** Rejects if `signal` is aborted, or on an error that requires a configuration change. */
export async function bootstrapAgent(deps: BootstrapDeps, signal: AbortSignal): Promise<Bootstrap> {
  const { host, disk, tls, tokens, signer, expiry } = deps
  const log = host.log.named('auto_config')
  const client = deps.config.autoConfig.client!
  let { config } = deps
  /** Set only with `auto_config`. */
  let response: AutoConfigResponse | undefined

  let adopted: Adopted | undefined
  let isProvisional = false
  const carried = deps.carryOver?.keep('agent-certificate', () => adopted && { ...adopted, isProvisional })

  const search = (known: readonly string[], signal: AbortSignal) => ({ ...deps, config, client, log, known, signal })

  async function adopt(certified: AgentCertificate | undefined, extra: Partial<AutoTlsMaterial> = {}): Promise<void> {
    await tls.updateAutoTls({ ...(certified && credentialsOf(certified)), ...extra })
    if (certified === undefined) return
    expiry.watchIssued(certified.issued.CertPEM)
    adopted = { certificate: certified, extra: { ...adopted?.extra, ...extra }, names: client.names }
    if (client.by !== 'auto_encrypt') return
    storeCertificate(disk, subjectOf(config, client), adopted).catch((error: unknown) =>
      log.warn('failed to store the agent certificate, so a start needs the servers', { error: messageOf(error) }),
    )
  }

  async function adoptEarlier({ certificate, extra }: StoredCertificate): Promise<AgentCertificate> {
    // An enrolled agent has set its current CAs, and those that came with the certificate may be retired.
    const { caPems, ...withoutCas } = extra
    await adopt(certificate, config.enrollment ? withoutCas : extra)
    return certificate
  }

  const request = (csr: Csr) =>
    client.by === 'auto_encrypt'
      ? autoEncrypt({ ...deps, config }, csr, adopt)
      : autoConfig({ config, client, log }, csr, applyResponse)

  async function obtain(from: Search): Promise<AgentCertificate | undefined> {
    const csr = await makeCsr(signer, config, client)
    const offer = await withRetry(from, () => request(csr))
    await offer.accept()
    isProvisional = false
    return offer.certificate
  }

  const given = () => (response?.Config ? settingsOf(response.Config) : {})
  const reread = () => deps.reread(given())

  async function applyResponse(received: AutoConfigResponse): Promise<AgentCertificate | undefined> {
    response = received
    config = await reread()
    await tls.reload(config)
    host.log.secrets.hide(config.acl.tokens.agent)
    await tokens.completeConfig(config.acl)
    const { Config, ExtraCACertificates } = received
    const certified = certificateIn(received)
    await adopt(certified, {
      caPems: ExtraCACertificates ?? [],
      verifyServerHostname: Config?.TLS?.VerifyServerHostname ?? false,
    })
    await persistAutoConfig(disk, received)
    return certified
  }

  async function begin(): Promise<AgentCertificate | undefined> {
    if (client.by === 'auto_encrypt' && carried !== undefined && deepEqual(carried.names, client.names)) {
      isProvisional = carried.isProvisional === true
      return adoptEarlier(carried)
    }
    if (client.by === 'auto_encrypt') {
      const csr = await makeCsr(signer, config, client)
      const found = await offerOrStored(search([], signal), () => request(csr))
      isProvisional = !('accept' in found)
      if (!('accept' in found)) return adoptEarlier(found)
      await found.accept()
      log.info('automatically upgraded to TLS')
      return found.certificate
    }
    const persisted = await loadAutoConfig(disk)
    if (persisted === undefined) log.info('retrieving initial agent auto configuration remotely')
    else log.info('read persisted configuration')
    return persisted === undefined ? obtain(search([], signal)) : applyResponse(persisted)
  }

  const certificate = await begin()
  return {
    config,
    reread,
    given,
    certificate,
    isProvisional,
    rebootstrap: (known, signal) => obtain(search(known, signal)),
    offer: async (known, signal) =>
      tryOnce(search(known, signal), await request(await makeCsr(signer, config, client))),
    async renewed({ issued, roots }) {
      await adopt({ issued, roots })
      if (response === undefined) return
      response = { ...response, Certificate: issued, CARoots: roots }
      await persistAutoConfig(disk, response)
    },
  }
}

/** What is in effect, and goes to the next program at a restart. */
interface Adopted extends StoredCertificate, Pick<AutoConfigClient, 'names'> {}

/** One search for a server that responds. */
interface Search extends Pick<BootstrapDeps, 'host' | 'disk' | 'tls' | 'config' | 'finder'> {
  client: AutoConfigClient
  log: Log
  known: readonly string[]
  signal: AbortSignal
  /** Ends the search too, but is no interruption to report. */
  givenUp?: AbortSignal
  onRefused?(): void
}

/** Asks one server for an offer. */
type Request = (call: <M extends BootstrapMethod>(method: M, args: Args<M>) => Promise<Reply<M>>) => Promise<Offer>

type Csr = Awaited<ReturnType<typeof makeCsr>>

async function autoEncrypt(
  { config, tokens, onUnknownToken }: BootstrapDeps,
  { request: CSR, privateKey }: Csr,
  adopt: (certificate: AgentCertificate, extra: Partial<AutoTlsMaterial>) => Promise<void>,
): Promise<Request> {
  const args = { Datacenter: config.datacenter, CSR, Token: tokens.forAgent() }
  return async (call) => {
    const signed = await call('AutoEncrypt.Sign', args).catch((error: unknown) => {
      if (error instanceof ConsulError && error.code === 'acl-not-found') onUnknownToken?.()
      throw error
    })
    const certificate = { issued: { ...signed.IssuedCert, PrivateKeyPEM: privateKey }, roots: signed.ConnectCARoots }
    const extra = { caPems: signed.ManualCARoots ?? [], verifyServerHostname: signed.VerifyServerHostname }
    return { certificate, accept: () => adopt(certificate, extra) }
  }
}

async function autoConfig(
  { config, client, log }: Pick<Search, 'config' | 'client' | 'log'>,
  { request: CSR, privateKey }: Csr,
  apply: (received: AutoConfigResponse) => Promise<unknown>,
): Promise<Request> {
  const { datacenter: Datacenter, nodeName: Node } = config
  const JWT = await introToken(client, log)
  const args = { Datacenter, Node, Segment: '', Partition: '', ConsulToken: '', JWT, CSR }
  return async (call) => {
    const reply = await call('AutoConfig.InitialConfiguration', args)
    const Certificate = reply.Certificate && { ...reply.Certificate, PrivateKeyPEM: privateKey }
    const received = { ...reply, Certificate }
    return { certificate: certificateIn(received), accept: () => apply(received) }
  }
}

function subjectOf({ datacenter, nodeName }: RuntimeConfig, { names }: AutoConfigClient): object {
  return { Datacenter: datacenter, Node: nodeName, Names: names }
}

/** An agent that working servers refuse, such as a removed one, keeps waiting for an offer. */
async function offerOrStored(search: Search, prepare: () => Promise<Request>): Promise<Offer | StoredCertificate> {
  const { host, disk, config, client, log } = search
  const givenUp = new AbortController()
  let isRefused = false
  const onRefused = () => {
    isRefused = true
  }
  const offered = withRetry({ ...search, givenUp: givenUp.signal, onRefused }, prepare)
  if (await settledWithin(host, FALLBACK_MS, offered)) return offered
  const stored = await loadCertificate(disk, subjectOf(config, client), host.date()).catch(
    (error: unknown) => void log.warn('failed to read the stored agent certificate', { error: messageOf(error) }),
  )
  if (stored === undefined) return offered
  if (isRefused) {
    log.warn('a server has refused this agent, so it waits for a new certificate')
    return offered
  }
  givenUp.abort()
  log.warn('no server issues a certificate: using the stored one until one does')
  return stored
}

function certificateIn({ Certificate: issued, CARoots: roots }: AutoConfigResponse): AgentCertificate | undefined {
  return issued && roots ? { issued, roots } : undefined
}

/** @param prepare is called for each round, since the token may have changed */
async function withRetry(search: Search, prepare: () => Promise<Request>): Promise<Offer> {
  const { host, disk, client, log } = search
  const lookUp = spacedLookups(search)
  // Gossip reports a snapshot that cannot be read.
  const previous = await previousLanMembers(disk, true).catch(() => [])
  const what = client.by === 'auto_config' ? 'No server' : 'No servers'
  const noResponse = `${what} successfully responded to the ${client.by.replace('_', '-')} request`
  const offer = await attemptUntilGranted(
    {
      host,
      members: previous.length,
      async *round(signal) {
        yield* attempts({ ...search, signal }, await prepare(), lookUp)
      },
      onRoundFailed: (error) => log.error(error === undefined ? noResponse : messageOf(error)),
      onRefused: () => search.onRefused?.(),
    },
    search.givenUp ? AbortSignal.any([search.signal, search.givenUp]) : search.signal,
  )
  if (offer !== undefined) return offer
  if (!search.givenUp?.aborted) log.info('interrupted while requesting the initial configuration from the servers')
  throw new Error(`interrupted during ${client.by}`)
}

async function tryOnce(search: Search, request: Request): Promise<Offer | undefined> {
  const { signal } = search
  for await (const { send } of attempts(search, request, spacedLookups(search))) {
    if (signal.aborted) break
    const offer = await send(signal, () => {}).catch(() => undefined)
    if (offer !== undefined) return offer
  }
  return undefined
}

/** Each attempt logs its own failure. */
async function* attempts(search: Search, request: Request, lookUp: LookUp): AsyncGenerator<Attempt<Offer>> {
  const { host, tls, config, log } = search
  const { datacenter, bindAddr } = config
  for await (const address of addresses(search, lookUp)) {
    const addr = joinHostPort(address.host, address.port)
    const send: Attempt<Offer>['send'] = (signal, onConnected) =>
      request(async (method, args) => {
        log.debug(`making ${method} RPC`, { addr })
        try {
          return await bootstrapCall({ host, tls, datacenter, bindAddr, onConnected }, address, method, args, signal)
        } catch (error) {
          if (!signal.aborted) log.error(`${method} RPC failed`, { addr, error: messageOf(error) })
          throw error
        }
      })
    yield { address: addr, send }
  }
}

/** Lookups start only if none of the known servers responds. */
async function* addresses(search: Search, lookUp: LookUp): AsyncGenerator<Address> {
  const { client, finder, known, signal } = search
  if (finder !== undefined && client.by === 'auto_encrypt') {
    for await (const address of finder.addresses(signal)) yield* resolve(search, [address])
    return
  }
  yield* resolve(search, known)
  for await (const batch of lookUp(signal)) {
    yield* resolve(search, client.by === 'auto_encrypt' ? batch.map(withoutPort) : batch)
  }
}

type LookUp = (signal: AbortSignal) => AsyncIterable<readonly string[]>

/** Yields the configured servers. A cloud's API has rate limits, so between its lookups the last result is used. */
function spacedLookups({ host, client }: Search): LookUp {
  let found: (readonly string[])[] = []
  let lookups = 0
  let nextAt = Number.NEGATIVE_INFINITY
  return async function* (signal) {
    if (host.now() < nextAt) return yield* found
    nextAt = host.now() + backoffMs(BACKOFF, ++lookups, 0)
    const batches: typeof found = []
    found = batches
    for await (const batch of discover(client.servers, { host, cluster: client.by, signal })) {
      batches.push(batch)
      yield batch
    }
  }
}

async function* resolve({ host, config, log }: Search, servers: readonly string[]): AsyncGenerator<Address> {
  for (const server of servers) {
    const { at, problem } = await resolveJoin(host, server, config.ports.server)
    if (problem !== undefined) log.warn('IP resolution failed', { host: server, error: problem })
    yield* at
  }
}

function makeCsr(signer: CertSigner, config: RuntimeConfig, client: AutoConfigClient) {
  // The trust domain is not known yet; the servers fill it in.
  const at = { host: 'unknown', partition: 'default', datacenter: config.datacenter }
  const id = { type: 'url', value: meshIdText({ kind: 'agent', ...at, agent: config.nodeName }) } as const
  return signer.run('request', { names: [...client.names, id], authority: false, keyType: 'ec', keyBits: 256 })
}

async function introToken(client: AutoConfigClient, log: Log): Promise<string> {
  if (client.introToken !== '') return client.introToken
  let text: string
  try {
    text = textOfFile(await fs.readFile(client.introTokenFile))
  } catch (error) {
    throw new Error(`Failed to read intro token from file: ${messageOf(error)}`, { cause: error })
  }
  if (text.trim() === '') throw new Error('intro_token_file did not contain any token')
  log.secrets.hide(text.trim())
  return text.trim()
}

function credentialsOf({ issued, roots }: AgentCertificate): Pick<AutoTlsMaterial, 'roots' | 'cert' | 'key'> {
  return {
    roots: (roots.Roots ?? []).map(({ RootCert }) => RootCert),
    cert: issued.CertPEM,
    key: issued.PrivateKeyPEM,
  }
}
