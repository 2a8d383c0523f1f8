/** Wherever the walk's judges excuse the loss of an instance, a session or a key, Consul 1.16.4 loses it too. */
import { suite, test } from 'node:test'
import { FILE_TIMEOUT_MS } from '../../../scripts/test/file-deadline.ts'
import { namespacesUnavailable } from '../../support/namespaces.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { assertWalkPasses } from './command.ts'
import { EXCUSES } from './excuses.ts'

const skip = namespacesUnavailable() ?? NO_CONSUL_1_16
/** Each plan has two clusters, and mostly waits. */
const PLANS_AT_ONCE = 4

suite("the walk's excuses beside Consul", { concurrency: PLANS_AT_ONCE, timeout: FILE_TIMEOUT_MS.other }, () => {
  for (const [title, plan] of Object.entries(EXCUSES))
    test(title, { skip, timeout: 900_000 }, () => assertWalkPasses('--beside', 'consul', '--plan', plan))
})
