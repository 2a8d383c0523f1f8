/** Every page renders against a real agent, is accessible, and works in both languages and at phone width. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'

const ROOT_TOKEN = '11111111-1111-1111-1111-111111111111'
const ACL = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${ROOT_TOKEN}" agent = "${ROOT_TOKEN}" } }`

suite('web UI pages', { skip, timeout: 240_000 }, () => {
  const { open, errors } = browsing()
  let agent: AgentProcess
  let root = ''
  const put = async (path: string, body: object, method = 'PUT') => {
    const response = await agent.http(method, path, JSON.stringify(body), { 'X-Consul-Token': ROOT_TOKEN })
    assert.equal(response.status, 200, `${path}: ${response.body}`)
    return JSON.parse(response.body || 'null')
  }
  before(async () => {
    agent = await startAgentProcess(['-dev', '-node=x', `-hcl=${ACL}`], { token: ROOT_TOKEN })
    root = `http://127.0.0.1:${agent.ports.http}/ui/dc1/`
    await put('/v1/agent/service/register', { Name: 'web', Port: 80, Meta: { version: '3' } })
    await put('/v1/config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
    await put('/v1/connect/intentions/exact?source=shop&destination=web', { Action: 'allow' })
    await put('/v1/query', { Name: 'nearest-web', Service: { Service: 'web' } }, 'POST')
  })
  after(() => agent?.kill())

  const logIn = async (path: string, options = {}) => {
    const page = await open(root, options)
    await page.evaluate((secret) => localStorage.setItem('proconsul.token', secret), ROOT_TOKEN)
    await page.goto(`${root}${path}`)
    return page
  }

  /** Shared by all cases, because opening pages takes most of the time. */
  let shared: Page | undefined
  for (const [path, shown, chinese] of [
    ['kv', 'No keys yet', '还没有键'],
    ['intentions', 'shop', '来源'],
    ['queries', 'nearest-web', '预定义查询'],
    ['config', 'service-defaults', '配置项'],
    ['config/service-defaults/web', 'Save', '保存'],
  ] as const) {
    test(`${path}`, async () => {
      const page = shared ?? (await logIn(path))
      if (page === shared) {
        await page.evaluate(() => localStorage.removeItem('proconsul.language'))
        await page.setViewportSize({ width: 1280, height: 720 })
        await page.goto(`${root}${path}`)
      }
      shared = page
      await page.locator('main').getByText(shown).first().waitFor()
      await checkAccessible(page)
      await page.getByLabel('Language').selectOption('zh-CN')
      await page.locator('main').getByText(chinese).first().waitFor()
      await page.setViewportSize({ width: 360, height: 700 })
      const overflow = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')
      assert.ok(overflow <= 0, `${overflow} pixels too wide for a phone`)
      assert.deepEqual(errors, [])
    })
  }
})
