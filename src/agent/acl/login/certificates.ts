/** Checks the PEM CA certificates in an auth method's configuration. */

import { X509Certificate } from 'node:crypto'
import { certificateBlocks } from '../../../base/text/pem.ts'

/** Whether the text contains at least one valid certificate. */
export function hasCertificate(text: string): boolean {
  return certificateBlocks(text).some((block) => {
    try {
      return new X509Certificate(block.text).raw.length > 0
    } catch {
      return false
    }
  })
}
