/** Which failed connections count as rejected certificates, and how the leader words them as a server's problem. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { problemOf } from '../../../core/leader/server-problem.ts'
import { SERVER_CLOSED } from '../../../host/tls/alerts.ts'
import { CertificateError } from '../../../host/x509/trust-store.ts'
import type { ServerProblem } from '../../../model/cluster/operator.ts'
import { Rejections } from './rejections.ts'

const EXPIRED =
  'x509: certificate has expired or is not yet valid: current time 2030-01-02T00:00:00Z is after 2030-01-01'

function silentServer() {
  const clock = { now: 0 }
  const rejections = new Rejections(() => clock.now)
  function problem({ own, before }: { own?: string; before?: ServerProblem } = {}) {
    const rejection = rejections.at('192.0.2.3:8300', () => own)
    const unhealthy = { stats: undefined, isHealthy: false, isOutOfContact: true, shared: { disk: false, cpu: false } }
    return problemOf({ ...unhealthy, isAlive: before === undefined, rejection, before })!
  }
  return { clock, problem, fail: (error: Error) => rejections.record({ host: '192.0.2.3', port: 8300 }, error) }
}

test("a server's certificate is its problem while dials fail over it, and after it has stopped", () => {
  const { clock, problem, fail } = silentServer()
  fail(new Error('EOF'))
  assert.equal(problem().Kind, 'link')
  fail(new CertificateError(`tls: failed to verify certificate: ${EXPIRED}`))
  const found = problem()
  const Detail = 'the leader rejects its certificate: certificate expired at 2030-01-01'
  assert.deepEqual(found, { Kind: 'certificate', Detail })
  clock.now = 60_000
  assert.equal(problem().Kind, 'link')
  assert.deepEqual(problem({ before: problem({ before: found }) }), {
    Kind: 'certificate',
    Detail: `${Detail}; gossip no longer reports it as alive`,
  })
})

test("a closed connection is blamed on the leader's certificate only if that is invalid, or if it recurs", () => {
  const { clock, problem, fail } = silentServer()
  fail(new Error(SERVER_CLOSED))
  assert.equal(problem().Kind, 'link')
  assert.match(problem({ own: EXPIRED }).Detail, /^it rejects the leader's certificate: certificate expired at/)
  clock.now = 2_000
  fail(new Error(SERVER_CLOSED))
  assert.match(problem().Detail, /^it seems to reject the leader's certificate/)
  fail(new Error('remote error: tls: bad certificate'))
  assert.equal(problem().Detail, "it rejects the leader's certificate: remote error: tls: bad certificate")
})
