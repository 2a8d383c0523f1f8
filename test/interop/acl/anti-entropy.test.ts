/** Anti-entropy of Consul's client agents with least-privilege tokens, against a Proconsul server. */
import { antiEntropySuite } from '../../e2e/authorization/anti-entropy.suite.ts'

antiEntropySuite(['1.8.7', '1.16.4'])
