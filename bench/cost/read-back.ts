/** Reads and streams what a write may have stored. */
import { MANAGEMENT } from '../../test/support/secured.ts'
import type { Operation } from './operation.ts'
import type { Session } from './session.ts'
import { withValueAt } from './value.ts'

const MESH_READS = 'grpc (Subscribe|Delta|GetEnvoy)|GET /v1/(discovery-chain|internal/ui/service-topology)'

/** Writes, and the reads that show their rows. A write that is not listed gets all reads. */
const SUBJECTS: [writes: RegExp, reads: RegExp][] = [
  [/auth-?method|binding-?rule/i, /^(GET \/v1\/acl\/(auth-method|binding-rule)|POST \/v1\/acl\/login)/],
  [/acl|login/i, /^GET \/v1\/acl\/(tokens|token\/|policies|policy\/|roles|role\/)$/],
  [/connect\/?ca/i, /^(GET \/v1\/(agent\/)?connect\/ca\/|grpc WatchRoots)/],
  [/kv/i, /^GET \/v1\/kv\//],
  [/session/i, /^GET \/v1\/session/],
  [/query/i, /^GET \/v1\/query|^dns query/],
  [/event/i, /^GET \/v1\/event/],
  [/coordinate/i, /^GET \/v1\/coordinate/],
  [/config|intention|discovery-chain/i, new RegExp(`^(GET /v1/(config|connect/intentions)|${MESH_READS})`)],
  [
    /catalog|txn|agent/i,
    new RegExp(
      `^(GET /v1/(kv/|catalog|health|agent/(serv|checks|health)|internal/ui/(node|serv))|dns (serv|node|conn)|${MESH_READS})`,
    ),
  ],
]
const ANY_READ = /^GET \/v1\/(kv\/|catalog|health|config|session|query)/

export class ReadBack {
  readonly #session: Session
  readonly #operations: readonly Operation[]
  #turn = 0

  constructor(session: Session, operations: readonly Operation[]) {
    this.#session = session
    this.#operations = operations
  }

  /** @param count how many of the reads, which take turns */
  async after(write: Operation, count = Number.POSITIVE_INFINITY): Promise<void> {
    const pattern = SUBJECTS.find(([writes]) => writes.test(write.id))?.[1] ?? ANY_READ
    const reads = this.#operations
      .filter(({ id }) => pattern.test(id))
      .flatMap((operation) => {
        const [first = null, second] = operation.examples
        // With an index, a client agent subscribes to the server's stream.
        const request = operation.id.startsWith('GET /v1/health') ? withValueAt(first, ['query', 'index'], '1') : first
        const requests = operation.id.startsWith('grpc') && second !== undefined ? [first, second] : [request]
        return requests.map((each) => ({ operation, request: each }))
      })
    for (let n = 0; n < Math.min(count, reads.length); n++) {
      const { operation, request } = reads[this.#turn++ % reads.length]!
      await this.#session.send(operation.encode(request, MANAGEMENT))
    }
  }
}
