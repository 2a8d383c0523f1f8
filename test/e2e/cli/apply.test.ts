/** `export`, `diff` and `apply` on a Proconsul agent. */
import { applySuite } from './apply.suite.ts'

applySuite()
