/** A signer for tests of the CA that start no agent. */
import { makeCertSigner } from '../../src/host/x509/signer.ts'

export const inProcessSigner = makeCertSigner()
