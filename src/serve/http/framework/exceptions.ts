/** Reports the exceptions of a request (base/containment.ts), also those that occur after its handler has returned. */
import { containment, type OnException } from '../../../base/containment.ts'
import type { RpcBackend } from '../../backend.ts'

export function exceptionReporter(backend: Pick<RpcBackend, 'now' | 'registry' | 'log'>): OnException {
  const contain = containment({ now: () => backend.now(), metrics: backend.registry }, backend.log.named('http'))
  return (error) => contain('http', error)
}

/** For a body that is encoded as it is sent. The listener closes the connection if that throws. */
export function* reportingChunks<T>(chunks: Iterable<T>, report: OnException): Generator<T> {
  try {
    yield* chunks
  } catch (error) {
    report(error)
    throw error
  }
}
