/** Preloaded into `consul`: shifts `Date` by the seconds in a file, for as long as that file exists. */
const { existsSync, readFileSync } = require('node:fs')

const FILE = '/etc/clock-offset'
const offsetMs = Number(readFileSync(FILE, 'utf8')) * 1000
const realNow = Date.now
const now = () => realNow() + (existsSync(FILE) ? offsetMs : 0)

Date.now = now
globalThis.Date = new Proxy(Date, {
  construct: (target, args, newTarget) => Reflect.construct(target, args.length === 0 ? [now()] : args, newTarget),
})
