/**
 * Keeps the leaf certificate with which a server accepts peers: signed by the mesh CA, renewed before it expires, and
 * replaced when the CA's signing key or trust domain changes. Source: Consul's agent/consul/servercert.
 *
 * Signing needs `acl:write`. A follower uses the server management token, which a leader of either product stores in
 * the state and replaces when it is elected (agent/server/leader/acl.ts).
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis, WallMs } from '../../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import { meshIdText } from '../../../core/mesh/ids.ts'
import { type PeeringIdentity, peeringIdentity } from '../../../core/peering/identity.ts'
import { exactKey } from '../../../core/store/engine/tables.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { wakeAtDate } from '../../../host/wall-steps.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import { SERVER_TOKEN } from '../../../model/cluster/system-metadata.ts'
import type { Caller } from '../../../model/rpc.ts'

/** A certificate is renewed at a random point between these fractions of its lifetime. */
const RENEWED_FROM = 0.6
const RENEWED_BY = 0.9
const BACKOFF: BackoffPolicy = { firstMs: 250, maxMs: 60_000 }
/** Failures are expected during an election, and are logged as warnings only from this one on. */
const QUIET_FAILURES = 3

export interface PeeringCertificate {
  serverName: string
  /** PEM: the leaf, then its intermediates. */
  cert: string
  key: string
}

export interface CertificateDeps {
  datacenter: string
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'wallSteps'>
  store: Pick<Store, 'read' | 'onChange' | 'onReplace'>
  caller: Pick<Caller, 'call'>
  signer: Pick<CertSigner, 'run'>
  /** The token to use while the state has no server management token; undefined if there is none. */
  fallbackToken(): string | undefined
  log: Log
}

export interface CertificateKeeper {
  /** Resolves once there is an unexpired certificate for the current name; with undefined if signing fails or stops. */
  current(): Promise<PeeringCertificate | undefined>
  stop(): void
}

interface Issued extends PeeringCertificate {
  signingKeyId: string
  renewAt: WallMs
  notAfter: WallMs
}

export function keepCertificate(deps: CertificateDeps): CertificateKeeper {
  const { datacenter, host, store, caller, signer, log } = deps
  const stopped = new AbortController()
  const identity = () => store.read((txn) => peeringIdentity(txn, datacenter))
  let issued: Issued | undefined
  let signing: Promise<void> | undefined
  let failures = 0
  let lacksToken = false
  /** The state changed during `signing`. */
  let isOutdated = false
  let cancelTimer: Cancel = () => {}

  const isCurrent = ({ serverName, signingKeyId }: PeeringIdentity) =>
    issued?.serverName === serverName && issued.signingKeyId === signingKeyId && host.date() < issued.renewAt

  function schedule(waitMs: Millis): void {
    cancelTimer()
    if (!stopped.signal.aborted) cancelTimer = host.wake(host.now() + waitMs, check)
  }

  function check(): void {
    const wanted = identity()
    if (stopped.signal.aborted || signing !== undefined || wanted === undefined) return
    if (isCurrent(wanted)) {
      cancelTimer()
      cancelTimer = wakeAtDate(host, issued!.renewAt, check)
      return
    }
    const token = store.read((txn) => txn.get('system-metadata', exactKey(SERVER_TOKEN)))?.Value ?? deps.fallbackToken()
    // The leader stores a token with the first peering, which brings this server back here.
    lacksToken = token === undefined
    if (token === undefined) return
    isOutdated = false
    signing = issue(wanted, token)
      .catch((error: unknown) => {
        if (stopped.signal.aborted) return
        const message = 'failed to get the certificate for peers, will retry; check the leader and the mesh CA'
        log[failures < QUIET_FAILURES ? 'debug' : 'warn'](message, { error: messageOf(error) })
      })
      .then(() => {
        signing = undefined
        // A certificate of another key than expected counts as a failure: this server's state or the CA is behind.
        failures = isCurrent(wanted) ? 0 : failures + 1
        schedule(isOutdated ? 0 : backoffMs(BACKOFF, failures))
      })
  }

  async function issue({ serverName, trustDomain }: PeeringIdentity, Token: string): Promise<void> {
    const id = meshIdText({ kind: 'server', host: trustDomain, datacenter })
    const names = [{ type: 'dns', value: serverName } as const, { type: 'url', value: id } as const]
    const csr = await signer.run('request', { names, authority: false, keyType: 'ec', keyBits: 256 })
    const request = { Datacenter: datacenter, CSR: csr.request, Token }
    const { CertPEM } = await caller.call('ConnectCA.Sign', request, { signal: stopped.signal })
    const { signerId, notBefore, notAfter } = await signer.run('factsOf', CertPEM)
    const renewAt =
      notBefore + (notAfter - notBefore) * (RENEWED_FROM + (RENEWED_BY - RENEWED_FROM) * host.random.float())
    issued = { serverName, cert: CertPEM, key: csr.privateKey, signingKeyId: signerId, renewAt, notAfter }
    log.debug('got a new certificate for peers', { server_name: serverName })
  }

  function changed(): void {
    isOutdated = true
    schedule(0)
  }

  function usable(): PeeringCertificate | undefined {
    return issued !== undefined && issued.serverName === identity()?.serverName && host.date() < issued.notAfter
      ? issued
      : undefined
  }

  const subscriptions = [
    store.onReplace(changed),
    store.onChange(['ca-roots', 'ca-config', 'system-metadata'], () => changed()),
  ]
  check()
  return {
    async current() {
      // This server may have become the leader, which needs no stored token.
      if (lacksToken) check()
      if (usable() === undefined) await signing
      return usable()
    },
    stop() {
      stopped.abort()
      cancelTimer()
      for (const unsubscribe of subscriptions) unsubscribe()
    },
  }
}
