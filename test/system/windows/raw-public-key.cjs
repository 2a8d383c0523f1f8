/** Lets Node.js 22 export a P-256 key in the format `raw-public`: the point with which its SPKI ends. */
const { generateKeyPairSync } = require('node:crypto')

const POINT_BYTES = 65
const prototype = Object.getPrototypeOf(generateKeyPairSync('ed25519').publicKey)
const exportKey = prototype.export

prototype.export = function (options) {
  if (options.format !== 'raw-public') return exportKey.call(this, options)
  return exportKey.call(this, { type: 'spki', format: 'der' }).subarray(-POINT_BYTES)
}
