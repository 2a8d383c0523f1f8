/**
 * Auth methods at work: each vouches for whoever shows a token that it knows. What one is made of (its keys, its provider)
 * is found once and kept for as long as the method is as it was.
 */
import { quoteGo } from '../../base/go-quote.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant } from '../../base/units.ts'
import { claimsFault, claimsFrom, type Payload, refused } from '../../core/login/claims.ts'
import { configOf, type KubernetesConfig, type TokenConfig } from '../../core/login/config.ts'
import { type Identity, identityOfAccount, identityOfClaims } from '../../core/login/identity.ts'
import type { Host } from '../../host/host.ts'
import type { AclAuthMethod } from '../../model/acl.ts'
import { hasCertificate } from './certificates.ts'
import { type Ask, type KeySet, remoteKeySet } from './key-set.ts'
import { hostFault, serviceAccount } from './kubernetes.ts'
import { type CodeFlow, codeFlow } from './oidc.ts'
import { discover, type Provider, providedClaims } from './provider.ts'
import { isSignedBy, type Read, readClaims, readKey, tokenFault, withoutWhitespace } from './signatures.ts'

export interface Voucher {
  /** Rejects with ConsulError refused, for a token that is not good here. */
  identify(bearer: string): Promise<Identity>
  /** Of methods by which people log in with a browser. */
  flow?: CodeFlow
}

export interface Vouchers {
  /** What keeps the method from ever letting anybody in. */
  fault(method: AclAuthMethod): Promise<string | undefined>
  /** Rejects with ConsulError refused, when the method does not work. */
  of(method: AclAuthMethod): Promise<Voucher>
}

/** Few clusters have more methods than that; those are made anew when they are used. */
const KNOWN_MAX = 100

export function makeVouchers(host: Pick<Host, 'ask' | 'date' | 'now' | 'wake'>, log: Log): Vouchers {
  /** By revision of the auth method, in least-recently-used order. */
  const known = new Map<string, Promise<Voucher>>()
  const now = () => host.date() / 1000
  const ask: Ask = (errand) => {
    if (host.ask === undefined) return Promise.reject(new Error('nobody outside can be asked'))
    return host.ask(errand)
  }
  const deps = { ask, now: () => host.now(), wake: (at: Instant, run: () => void) => host.wake(at, run) }

  /** Rejects with what is wrong. */
  async function open(method: AclAuthMethod): Promise<Voucher> {
    const config = configOf(method)
    if (typeof config === 'string') throw new Error(config)
    if (config.type === 'kubernetes') return ofCluster(config)
    const { OIDCDiscoveryURL: provider, OIDCDiscoveryCACert, JWKSURL, JWKSCACert } = config
    if (provider !== '') {
      checkAuthority('OIDCDiscoveryCACert', OIDCDiscoveryCACert)
      const found = await discover(deps, provider, OIDCDiscoveryCACert).catch((error: Error) => {
        throw new Error(`error checking OIDCDiscoveryURL: ${error.message}`, { cause: error })
      })
      return ofProvider(config, found)
    }
    if (JWKSURL === '') return ofKeys(config)
    checkAuthority('JWKSCACert', JWKSCACert)
    const keys = remoteKeySet(deps, JWKSURL, JWKSCACert)
    await keys.load().catch((error: Error) => {
      throw new Error(`error checking JWKSURL: ${error.message}`, { cause: error })
    })
    return ofKeySet(config, keys)
  }

  function ofCluster(config: KubernetesConfig): Voucher {
    const { Host: host, CACert } = config
    const ServiceAccountJWT = withoutWhitespace(config.ServiceAccountJWT)
    if (!hasCertificate(CACert)) {
      throw new Error('error parsing kubernetes ca cert: data does not contain any valid RSA or ECDSA certificates')
    }
    const fault = tokenFault(ServiceAccountJWT)
    if (fault !== undefined) throw new Error(`Config.ServiceAccountJWT is not a valid JWT: ${fault}`)
    const wrongHost = hostFault(host)
    if (wrongHost !== undefined) throw new Error(wrongHost)
    const api = { ...config, ServiceAccountJWT }
    return { identify: async (bearer) => identityOfAccount(await serviceAccount(deps, api, withoutWhitespace(bearer))) }
  }

  function ofProvider(config: TokenConfig, provider: Provider): Voucher {
    if (config.type === 'oidc') {
      const flow = codeFlow(ask, provider, config, log)
      return { identify: () => Promise.reject(refused('ClaimsFromJWT is incompatible with type "oidc"')), flow }
    }
    return ofTokens(config, (bearer) => providedClaims(provider, config, bearer, now()))
  }

  function ofKeySet(config: TokenConfig, keys: KeySet): Voucher {
    return ofTokens(config, async (bearer) => {
      await keys.verify(bearer).catch((error: Error) => {
        throw refused(`error verifying token: ${error.message}`)
      })
      return current(
        config,
        readClaims(bearer, (why) => refused(`failed to unmarshal claims: ${why}`)),
      )
    })
  }

  function ofKeys(config: TokenConfig): Voucher {
    const keys = config.JWTValidationPubKeys.map((pem, i) => {
      const key = readKey(pem)
      if (typeof key !== 'string') return key
      throw new Error(`error parsing public key JWTValidationPubKeys[${i}]: ${key}`)
    })
    return ofTokens(config, async (bearer) => {
      const fault = tokenFault(bearer)
      if (fault !== undefined) throw refused(`error parsing token: ${fault}`)
      const unknown = () => refused('no known key successfully validated the token signature')
      if (!(await isSignedBy(bearer, keys))) throw unknown()
      return current(config, readClaims(bearer, unknown))
    })
  }

  function current(config: TokenConfig, { payload, claims }: Read): Payload {
    const fault = claimsFault(claims, config, now())
    if (fault !== undefined) throw refused(fault)
    return payload
  }

  return {
    fault: (method) =>
      open(method).then(
        () => undefined,
        (error: Error) => error.message,
      ),

    async of(method) {
      const { Name, Type, Config, ModifyIndex } = method
      // Updating or recreating an auth method discards its cached keys, even if its configuration is the same.
      const kept = JSON.stringify([Name, ModifyIndex, Type, Config])
      const found = known.get(kept) ?? open(method)
      known.delete(kept)
      known.set(kept, found)
      if (known.size > KNOWN_MAX) known.delete(known.keys().next().value!)
      try {
        return await found
      } catch (error) {
        // Whoever comes next tries anew: a server may be back.
        known.delete(kept)
        throw refused(`auth method validator for ${quoteGo(Name)} could not be initialized: ${messageOf(error)}`)
      }
    },
  }
}

/** @param verified what a token says that is good; rejects for others */
function ofTokens(config: TokenConfig, verified: (bearer: string) => Promise<Payload>): Voucher {
  return {
    async identify(bearer) {
      if (bearer === '') throw refused('missing jwt')
      return identityOfClaims(config, claimsFrom(await verified(withoutWhitespace(bearer)), config))
    },
  }
}

function checkAuthority(key: string, certificates: string): void {
  if (certificates !== '' && !hasCertificate(certificates)) {
    throw new Error(`error checking ${key}: could not parse CA PEM value successfully`)
  }
}
