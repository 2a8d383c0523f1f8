/**
 * Auth method validators, which turn a bearer token into an identity. A validator, with its keys and provider metadata,
 * is created once and cached until its auth method changes.
 */
import type { KeyObject } from 'node:crypto'
import { deepEqual } from '../../../base/data/deep-equal.ts'
import { setNewest } from '../../../base/data/recent.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { drain, type Slices } from '../../../base/slices.ts'
import type { Instant } from '../../../base/text/units.ts'
import { withoutPassword } from '../../../base/text/without-password.ts'
import { claimsError, claimsFrom, type Payload, refused } from '../../../core/login/claims.ts'
import { configOf, type KubernetesConfig, type TokenConfig } from '../../../core/login/config.ts'
import { type Identity, identityOfAccount, identityOfClaims } from '../../../core/login/identity.ts'
import type { Host } from '../../../host/host.ts'
import { threadScheduler } from '../../../host/scheduler.ts'
import type { AclAuthMethod } from '../../../model/acl/acl.ts'
import { hasCertificate } from './certificates.ts'
import { clientAuthentication } from './client-auth.ts'
import { type KeySet, remoteKeySet, type SendRequest } from './key-set.ts'
import { hostError, serviceAccount } from './kubernetes.ts'
import type { CodeFlow } from './oidc.ts'
import { discover, type Provider, verifyIdToken } from './provider.ts'
import {
  isSignedBy,
  jwtFormatError,
  type ParsedClaims,
  readClaims,
  readKey,
  unusableKeyError,
  withoutWhitespace,
} from './signatures.ts'

export interface Validator {
  /** Rejects with ConsulError refused if the token is invalid. */
  identify(bearer: string): Promise<Identity>
  /** Only for OIDC methods. */
  flow?: CodeFlow
}

export interface Validators {
  /** Creates a trial validator and returns the error message if that fails. */
  check(method: AclAuthMethod): Promise<string | undefined>
  /** Rejects with ConsulError refused if the validator cannot be initialized. */
  get(method: AclAuthMethod): Promise<Validator>
}

/** Maximum number of cached validators. Few clusters have more auth methods. */
const CACHE_SIZE_MAX = 100

export function makeValidators(host: Pick<Host, 'fetch' | 'date' | 'now' | 'wake' | 'random'>, log: Log): Validators {
  /** By name, in least-recently-used order. */
  const cache = new Map<string, { method: AclAuthMethod; validator: Promise<Validator> }>()
  const now = () => host.date() / 1000
  const send = loggingFailures(host, log)
  const deps = { send, log, now: () => host.now(), wake: (at: Instant, run: () => void) => host.wake(at, run) }

  /** Creates a validator. Rejects if the configuration is invalid or a server is unreachable. */
  async function open(method: AclAuthMethod): Promise<Validator> {
    const config = configOf(method)
    if (typeof config === 'string') throw new Error(config)
    if (config.type === 'kubernetes') return kubernetesValidator(config)
    if (config.type === 'aws-iam') {
      const { awsIamValidator } = await import('./aws-iam.ts')
      return {
        identify: await awsIamValidator({ ...deps, date: () => host.date(), random: host.random, fetch: send }, config),
      }
    }
    const { OIDCDiscoveryURL: provider, OIDCDiscoveryCACert, JWKSURL, JWKSCACert } = config
    if (provider !== '') {
      checkCaCert('OIDCDiscoveryCACert', OIDCDiscoveryCACert)
      const found = await discover(deps, provider, OIDCDiscoveryCACert).catch((error: Error) => {
        throw new Error(`error checking OIDCDiscoveryURL: ${error.message}`, { cause: error })
      })
      return providerValidator(config, found)
    }
    if (JWKSURL === '') return staticKeysValidator(config)
    checkCaCert('JWKSCACert', JWKSCACert)
    const keys = remoteKeySet(deps, JWKSURL, JWKSCACert)
    await keys.load().catch((error: Error) => {
      throw new Error(`error checking JWKSURL: ${error.message}`, { cause: error })
    })
    return jwksValidator(config, keys)
  }

  function kubernetesValidator(config: KubernetesConfig): Validator {
    const api = checkedKubernetes(config)
    return { identify: async (bearer) => identityOfAccount(await serviceAccount(deps, api, withoutWhitespace(bearer))) }
  }

  async function providerValidator(config: TokenConfig, provider: Provider): Promise<Validator> {
    if (config.type === 'oidc') {
      const { codeFlow } = await import('./oidc.ts')
      const flow = codeFlow(send, provider, config, log)
      return { identify: () => Promise.reject(refused('ClaimsFromJWT is incompatible with type "oidc"')), flow }
    }
    return jwtValidator(config, (bearer) => verifyIdToken(provider, config, bearer, now()))
  }

  function jwksValidator(config: TokenConfig, keys: KeySet): Validator {
    return jwtValidator(config, async (bearer) => {
      await keys.verify(bearer).catch((error: Error) => {
        throw refused(`error verifying token: ${error.message}`)
      })
      return validateClaims(
        config,
        readClaims(bearer, (reason) => refused(`failed to unmarshal claims: ${reason}`)),
      )
    })
  }

  async function staticKeysValidator(config: TokenConfig): Promise<Validator> {
    const keys = await threadScheduler.run(readKeys(config.JWTValidationPubKeys))
    return jwtValidator(config, async (bearer) => {
      const problem = jwtFormatError(bearer)
      if (problem !== undefined) throw refused(`error parsing token: ${problem}`)
      const unknown = () => refused('no known key successfully validated the token signature')
      if (!(await isSignedBy(bearer, keys))) throw unknown()
      return validateClaims(config, readClaims(bearer, unknown))
    })
  }

  function validateClaims(config: TokenConfig, { payload, claims }: ParsedClaims): Payload {
    const problem = claimsError(claims, config, now())
    if (problem !== undefined) throw refused(problem)
    return payload
  }

  return {
    check: (method) =>
      open(method).then(
        () => undefined,
        (error: Error) => error.message,
      ),

    async get(method) {
      const { Name } = method
      const cached = cache.get(Name)
      // The comparison includes `ModifyIndex`, so updating or recreating an auth method discards its cached signing
      // keys, even if its configuration is the same.
      const validator = cached !== undefined && deepEqual(cached.method, method) ? cached.validator : open(method)
      setNewest(cache, Name, { method, validator }, CACHE_SIZE_MAX)
      try {
        return await validator
      } catch (error) {
        // Failures are not cached: the server may be reachable at the next login.
        if (cache.get(Name)?.validator === validator) cache.delete(Name)
        log.error('failed to initialize an auth method', { method: Name, error: messageOf(error) })
        throw refused(
          `auth method validator for ${quoteGo(Name)} could not be initialized: ${messageOf(error)}`,
          'server-failure',
        )
      }
    },
  }
}

/** Makes those checks of a method's keys and certificates that need no request. @throws Error */
export function checkCredentials(method: AclAuthMethod): void {
  const config = configOf(method)
  if (typeof config === 'string') throw new Error(config)
  if (config.type === 'aws-iam') return
  if (config.type === 'kubernetes') checkedKubernetes(config)
  else if (config.OIDCDiscoveryURL !== '') checkCaCert('OIDCDiscoveryCACert', config.OIDCDiscoveryCACert)
  else if (config.JWKSURL !== '') checkCaCert('JWKSCACert', config.JWKSCACert)
  else drain(readKeys(config.JWTValidationPubKeys))
  if (config.type === 'oidc') clientAuthentication(config, { tokenEndpoint: '' })
}

/** @returns the configuration without white space in its JWT @throws Error */
function checkedKubernetes(config: KubernetesConfig): KubernetesConfig {
  const ServiceAccountJWT = withoutWhitespace(config.ServiceAccountJWT)
  if (!hasCertificate(config.CACert)) {
    throw new Error('error parsing kubernetes ca cert: data does not contain any valid RSA or ECDSA certificates')
  }
  const problem = jwtFormatError(ServiceAccountJWT)
  if (problem !== undefined) throw new Error(`Config.ServiceAccountJWT is not a valid JWT: ${problem}`)
  const hostProblem = hostError(config.Host)
  if (hostProblem !== undefined) throw new Error(hostProblem)
  return { ...config, ServiceAccountJWT }
}

/** A failed login reaches only its client, so the leader logs when the provider is the cause. */
function loggingFailures(host: Pick<Host, 'fetch'>, log: Log): SendRequest {
  return async (request) => {
    if (host.fetch === undefined) throw new Error('outbound HTTP requests are not available')
    const server = withoutPassword(/^[^/]*\/\/[^/?#]*/.exec(request.url)?.[0] ?? '')
    const report = (error: string) => log.error("request to an auth method's provider failed", { server, error })
    const response = await host.fetch(request).catch((error: unknown) => {
      report(messageOf(error))
      throw error
    })
    if (response.status >= 500) report(response.reason)
    return response
  }
}

/** @param verify returns the claims of a valid token, and rejects otherwise */
function jwtValidator(config: TokenConfig, verify: (bearer: string) => Promise<Payload>): Validator {
  return {
    async identify(bearer) {
      if (bearer === '') throw refused('missing jwt')
      const payload = await verify(withoutWhitespace(bearer))
      return identityOfClaims(config, claimsFrom(payload, config), payload.sub)
    },
  }
}

/** @throws Error if a key is malformed, or none is usable */
function* readKeys(pems: readonly string[]): Slices<KeyObject[]> {
  const keys: KeyObject[] = []
  let problem: string | undefined
  for (const [i, pem] of pems.entries()) {
    if (i > 0) yield
    const key = readKey(pem)
    if (typeof key === 'string') throw new Error(`error parsing public key JWTValidationPubKeys[${i}]: ${key}`)
    const reason = unusableKeyError(key)
    if (reason === undefined) keys.push(key)
    else problem ??= `JWTValidationPubKeys[${i}] cannot verify signatures: ${reason}`
  }
  if (keys.length === 0 && problem !== undefined) throw new Error(problem)
  return keys
}

function checkCaCert(key: string, certificates: string): void {
  if (certificates !== '' && !hasCertificate(certificates)) {
    throw new Error(`error checking ${key}: could not parse CA PEM value successfully`)
  }
}
