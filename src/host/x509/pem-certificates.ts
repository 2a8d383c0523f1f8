/**
 * Validates untrusted PEM before it is handed to other programs, such as Envoy, which reject a whole update over it.
 */

import { X509Certificate } from 'node:crypto'
import { certificateBlocks } from '../../base/text/pem.ts'

/** Parsing one takes up to 0.2 ms. */
const CERTIFICATES_MAX = 16

/** Whether the text has 1 to 16 certificates, all of which parse, and no other PEM block. */
export function isPemCertificates(text: string): boolean {
  const blocks = certificateBlocks(text).map((block) => block.text)
  if (blocks.length === 0 || blocks.length > CERTIFICATES_MAX) return false
  if (blocks.reduce((rest, block) => rest.replace(block, ''), text).includes('-----')) return false
  try {
    for (const block of blocks) new X509Certificate(block)
    return true
  } catch {
    return false
  }
}
