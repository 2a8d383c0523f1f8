/** The client through rotations of its token and changes of its policies, against Proconsul. */
import { tokensSuite } from './tokens.suite.ts'

tokensSuite('ours')
