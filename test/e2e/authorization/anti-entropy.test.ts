/** Anti-entropy of Proconsul's client agents with least-privilege tokens. */
import { antiEntropySuite } from './anti-entropy.suite.ts'

antiEntropySuite(['ours'])
