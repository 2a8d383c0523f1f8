/**
 * Compares auth methods, binding rules and JWT logins with the recorded responses of Consul 1.16.4
 * (testdata/logins-1.16.4.json). To record again:
 *
 *     node --conditions=proconsul-source test/interop/acl/login.test.ts /path/to/consul-1.16.4
 */
import assert from 'node:assert/strict'
import { createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { makeCertificate, newSerial } from '../../../src/host/x509/certificate.ts'
import { newKey } from '../../../src/host/x509/keys.ts'
import { startAgentProcess } from '../../support/process.ts'
import { type Keys, loginCases } from './login-cases.ts'

const RECORDED = new URL('../testdata/logins-1.16.4.json', import.meta.url)
const ROOT_TOKEN = '11111111-1111-1111-1111-111111111111'
const ACL = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${ROOT_TOKEN}" agent = "${ROOT_TOKEN}" } }`

interface Recorded {
  keys: Keys
  /** By case name. */
  answers: Record<string, string>
}

/** @returns the status and body of each response, with random and time-dependent values masked */
async function responsesOf(keys: Keys, args: string[], command?: string): Promise<Record<string, string>> {
  const publicOf = (pem: string) => createPublicKey(pem).export({ type: 'spki', format: 'pem' }).toString()
  const publicKeys = { ec: publicOf(keys.ec), rsa: publicOf(keys.rsa), ed: publicOf(keys.ed) }
  const agent = await startAgentProcess(['-dev', `-hcl=${ACL}`, ...args], {
    token: ROOT_TOKEN,
    ...(command !== undefined && { command }),
  })
  const answers: Record<string, string> = {}
  const saved = new Map<string, string>()
  const substitute = (text: string) =>
    text.replace(/\{(\w+)\}/g, (placeholder, name: string) => saved.get(name) ?? placeholder)
  try {
    for (const { name, method, path, body, token = ROOT_TOKEN, keep } of await loginCases(keys, publicKeys)) {
      const headers: Record<string, string> = token === null ? {} : { 'X-Consul-Token': saved.get(token) ?? token }
      const text = body === undefined ? undefined : substitute(JSON.stringify(body))
      const response = await agent.http(method, substitute(path), text, headers)
      if (keep !== undefined) saved.set(keep, /"(?:SecretID|ID)": ?"([^"]*)"/.exec(response.body)![1]!)
      const key = name in answers ? `${name} again` : name
      answers[key] = `${response.status} ${response.body
        .replace(/\b[0-9a-f]{8}-(?:[0-9a-f]{4}-){3}[0-9a-f]{12}\b/g, 'ID')
        .replace(/-----BEGIN [^"]*/g, 'PEM')
        .replace(/\beyJ[\w.-]*/g, 'TOKEN')
        .replace(/("(?:CreateIndex|ModifyIndex|Hash|CreateTime|ExpirationTime)": ?)(?:"[^"]*"|\d+)/g, '$1_')
        .replace(/\s+/g, ' ')
        .trim()}`
    }
    return answers
  } finally {
    await agent.kill()
  }
}

async function newKeys(): Promise<Keys> {
  const pem = (key: KeyObject) => key.export({ type: 'pkcs8', format: 'pem' }).toString()
  const key = await newKey()
  const times = { notBefore: Date.now(), notAfter: Date.parse('2100-01-01') }
  return {
    ec: pem(await newKey()),
    other: pem(await newKey()),
    rsa: pem(generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey),
    ed: pem(generateKeyPairSync('ed25519').privateKey),
    certificate: await makeCertificate({
      subject: 'x',
      serial: newSerial(),
      publicKey: createPublicKey(key),
      signer: { key },
      use: 'authority',
      ...times,
    }),
  }
}

const [, , real] = process.argv
if (real !== undefined && existsSync(real)) {
  const keys = await newKeys()
  const answers = await responsesOf(keys, ['-grpc-tls-port=-1', '-bind=127.0.0.1'], real)
  writeFileSync(RECORDED, `${JSON.stringify({ keys, answers } satisfies Recorded, null, 1)}\n`)
} else {
  suite('logins match Consul', { timeout: 120_000 }, async () => {
    const { keys, answers } = JSON.parse(readFileSync(RECORDED, 'utf8')) as Recorded
    const ours = await responsesOf(keys, [])
    for (const [name, expected] of Object.entries(answers)) test(name, () => assert.equal(ours[name], expected))
  })
}
