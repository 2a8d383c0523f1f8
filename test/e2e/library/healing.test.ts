/** The client's timeouts, failover and reconnecting helpers against Proconsul. */
import { healingSuite } from './healing.suite.ts'

healingSuite('ours')
