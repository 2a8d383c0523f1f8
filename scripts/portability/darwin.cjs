/**
 * Makes `process.platform` "darwin" for our code. Node.js and the libraries, which load native programs, get the real
 * one.
 */
const { getCallSites } = require('node:util')

const real = process.platform
Object.defineProperty(process, 'platform', {
  get: () => (/^node:|\/node_modules\//.test(getCallSites(2)[1]?.scriptName ?? 'node:') ? real : 'darwin'),
})
