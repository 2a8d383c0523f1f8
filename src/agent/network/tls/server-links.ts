/**
 * The open connections between this server and others. Certificates are verified only in the handshake, so a peer whose
 * CA is no longer trusted would otherwise keep its connections for good.
 */
import type { Conn } from '../../../host/host.ts'
import type { Peer } from '../../../host/tls/secure-conn.ts'
import type { Usage } from '../../../host/x509/path.ts'
import { CertificateError, trustStoreOf } from '../../../host/x509/trust-store.ts'

type Link = Pick<Conn, 'destroy'> & { peer: Peer }

export class ServerLinks {
  readonly #open = new Map<Link, Usage>()

  /** @param usage the role in which the peer has presented its certificate */
  add(link: Link, usage: Usage): void {
    this.#open.set(link, usage)
    link.peer.onClose(() => this.#open.delete(link))
  }

  /** Peers that have a newer certificate by now connect again, and repeat the calls that were under way. */
  closeUntrusted(cas: readonly string[]): void {
    for (const [link, usage] of this.#open) {
      try {
        trustStoreOf(cas).verify(link.peer.chain(), { usage })
      } catch (error) {
        if (!(error instanceof CertificateError)) throw error
        link.destroy(new Error("the CA of the peer's certificate is no longer trusted"))
      }
    }
  }
}
