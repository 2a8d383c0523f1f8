/** Hands out the cluster's secrets. It logs and audits each CA key that it gives, and each node key that it refuses. */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Address } from '../../host/host.ts'
import {
  CONFIRM_REMEDY,
  type Grant,
  type NodeRecord,
  type NodeRequest,
  type ServerAddresses,
  type Voucher,
} from '../../model/cluster/enrollment.ts'
import { ConsulError } from '../../model/errors.ts'
import { fingerprintOf, makeVoucher, tokenVoucher } from './secrets.ts'
import type { EnrolledServer } from './server.ts'
import { addressesOf, wanServers } from './servers.ts'
import { denied, hasCurrentKey, homeOf } from './standing.ts'

/** A refused agent retries every few seconds. */
const REPORT_MS: Millis = 600_000
const REFUSALS_MAX = 10_000
const REFUSAL_BYTES = 100

export class Grants {
  readonly #server: EnrolledServer
  /** By the hash of the credential. */
  readonly #refusals = new BoundedCache<{ from: string; reportedAt: Instant; keyHash: string | undefined }>({
    entriesMax: REFUSALS_MAX,
  })

  constructor(server: EnrolledServer) {
    this.#server = server
  }

  /** The refusal is an error, at which no agent stops. @throws ConsulError */
  requireCurrentKey(request: NodeRequest, record: NodeRecord, remote: Address): void {
    if (hasCurrentKey(this.#server, request, record)) return
    const { host, log } = this.#server
    if (this.refusedFrom(record) !== remote.host) {
      const refusal = { from: remote.host, reportedAt: host.now(), keyHash: record.KeyHash }
      this.#refusals.set(record.CredentialHash, refusal, REFUSAL_BYTES)
      const fields = { node: record.Node, datacenter: homeOf(this.#server, request) }
      log.warn("withheld secrets from a caller that may run on a copy of a node's files", {
        ...fields,
        from: remote.host,
        remedy: CONFIRM_REMEDY,
      })
      this.audit('Enrollment.Refresh', remote, fields)?.(403)
    }
    throw denied(
      `this agent lacks the node's current key, so it gets no further secrets; ${CONFIRM_REMEDY}`,
      'outdated-node-key',
    )
  }

  /** The address of a caller that was lately refused the node's secrets, if there is one. */
  refusedFrom({ CredentialHash, KeyHash }: NodeRecord): string | undefined {
    const refusal = this.#refusals.get(CredentialHash)
    const isRecent = refusal !== undefined && this.#server.host.now() - refusal.reportedAt < REPORT_MS
    return isRecent && refusal.keyHash === KeyHash ? refusal.from : undefined
  }

  grant(request: NodeRequest, record: NodeRecord, remote: Address): Grant {
    const { config, enrollment, pools, isConnected } = this.#server
    const { own } = enrollment
    const home = homeOf(this.#server, request)
    const isLocal = home === config.datacenter
    const VoucherScope = isLocal ? (own.current.VoucherScope ?? '') : home
    const common = {
      Trust: own.current.Trust,
      LANKeys: pools.lan.keyTexts(),
      Voucher: this.#voucher(request, record, VoucherScope),
      Servers: isLocal ? addressesOf(pools.lanServers()) : this.#admittedServers(record),
      IsConnected: isConnected(),
      PrimaryDatacenter: config.primaryDatacenter,
      VoucherScope,
    }
    if (record.Role !== 'server') return { ...common, CAKeys: [], WANKeys: [], Ledger: null, WANServers: [] }
    return {
      ...common,
      CAKeys: this.#caKeys(request, record, remote),
      WANKeys: pools.wan?.keyTexts() ?? [],
      Ledger: isLocal ? own.ledger : { ...own.ledger, RemovedHashes: [], EndedTokens: [], Archive: [] },
      WANServers: wanServers(pools, own.current.WANServers),
    }
  }

  /** @returns a function that takes the outcome as an HTTP status, if there is an audit log */
  audit(endpoint: string, remote: Address, fields: Record<string, string>) {
    const url = `/${endpoint}?${new URLSearchParams(fields)}`
    return this.#server.enrollment.audit?.({ method: 'RPC', url, remote, header: () => undefined })
  }

  /** @returns "" in place of each key that the caller has */
  #caKeys(request: NodeRequest, { Node }: NodeRecord, remote: Address): string[] {
    const { enrollment, log } = this.#server
    const { Trust, CAKeys } = enrollment.own.current
    return CAKeys.map((key, at) => {
      const ca = fingerprintOf(Trust.Roots[at]!)
      if (key === '' || request.HeldRoots?.includes(ca)) return ''
      if (!enrollment.isAuditReady) throw new ConsulError('no-leader')
      const fields = { node: Node, datacenter: homeOf(this.#server, request), ca }
      log.info("handed out the CA's key", { ...fields, from: remote.host })
      this.audit('Enrollment.CAKey', remote, fields)?.(200)
      return key
    })
  }

  #voucher(request: NodeRequest, { JoinedAt, TokenID, ExpireAfterMillis }: NodeRecord, scope: string): Voucher {
    const { enrollment, registry } = this.#server
    if (!ExpireAfterMillis) return makeVoucher(enrollment.own.current.CAKeys[0]!, request, JoinedAt, scope)
    const token = registry.token(TokenID)
    return token === undefined ? { JoinedAt, Signature: '' } : tokenVoucher(token, request, JoinedAt)
  }

  /** A list with only the caller makes it start its datacenter. */
  #admittedServers(record: NodeRecord): ServerAddresses[] {
    const others = this.#server.registry.servers(record.Datacenter).filter(({ Node }) => Node !== record.Node)
    return (record.IsFounder ? [record] : others).flatMap(({ Addresses }) => Addresses ?? [])
  }
}
