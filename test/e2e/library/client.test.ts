/** The typed client against Proconsul. */
import { clientSuite } from './client.suite.ts'

clientSuite('Proconsul')
