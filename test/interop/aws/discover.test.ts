/** Cloud auto-join against moto, which here verifies signatures and IAM policies. */
import assert from 'node:assert/strict'
import { after, before, suite, type TestContext, test } from 'node:test'
import { lookupFixture } from '../../../src/agent/network/discover/lookup.testing.ts'
import { openAws } from '../../../src/host/aws/index.ts'
import { awsEnvironment, instanceMetadata, loopbackHost, startMock } from '../../support/aws.ts'
import { MOTO_REGION, type Moto, type MotoUser, NO_MOTO, startMoto } from '../../support/moto.ts'
import { secured } from '../../support/secured.ts'

interface Instance {
  InstanceId: string
  PrivateIpAddress: string
  PublicIpAddress: string
  NetworkInterfaces: { NetworkInterfaceId: string }[]
}

const ACTIONS = ['ec2:DescribeInstances', 'ecs:ListClusters', 'ecs:ListTasks', 'ecs:DescribeTasks']

suite('AWS auto-join', { timeout: 300_000, skip: NO_MOTO }, () => {
  let moto: Moto
  let user: MotoUser
  let VpcId: string

  async function newSubnet(CidrBlock: string): Promise<string> {
    const { Subnet } = await moto.call<{ Subnet: { SubnetId: string } }>('ec2', 'create_subnet', { VpcId, CidrBlock })
    return Subnet.SubnetId
  }

  async function launch(Value: string, settings: object = {}): Promise<Instance> {
    const TagSpecifications = [{ ResourceType: 'instance', Tags: [{ Key: 'consul role', Value }] }]
    const params = { ImageId: 'ami-12345678', MinCount: 1, MaxCount: 1, TagSpecifications, ...settings }
    return (await moto.call<{ Instances: Instance[] }>('ec2', 'run_instances', params)).Instances[0]!
  }

  const fixture = (t: TestContext, { accessKeyId, secretAccessKey } = user) =>
    lookupFixture(t, { ...moto.env, AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey })
  const source = (args: string) => `provider=aws region=${MOTO_REGION} tag_key="consul role" ${args}`

  before(async () => {
    moto = await startMoto()
    user = await moto.createUser('consul', ACTIONS)
    VpcId = (await moto.call<{ Vpc: { VpcId: string } }>('ec2', 'create_vpc', { CidrBlock: '127.87.0.0/16' })).Vpc.VpcId
    await moto.enforceAuth(true)
  })
  after(() => moto?.stop())

  test('finds the running EC2 instances with a tag, by each type of address', async (t) => {
    const value = 'a&b=c <é>'
    const [first, second, stopped] = [
      await launch(value),
      await launch(value),
      await launch(value),
      await launch('other'),
    ]
    await moto.call('ec2', 'stop_instances', { InstanceIds: [stopped.InstanceId] })
    const Ipv6Addresses = ['2001:db8::1', '2001:db8::2']
    await moto.call('ec2', 'assign_ipv6_addresses', {
      NetworkInterfaceId: first.NetworkInterfaces[0]!.NetworkInterfaceId,
      Ipv6Addresses,
    })
    const find = (args: string) => fixture(t).find(source(`tag_value="${value}" ${args}`))
    assert.deepEqual(await find(''), [first.PrivateIpAddress, second.PrivateIpAddress].sort())
    assert.deepEqual(await find('addr_type=public_v4'), [first.PublicIpAddress, second.PublicIpAddress].sort())
    assert.deepEqual(await find('addr_type=public_v6'), Ipv6Addresses)
    assert.deepEqual(await fixture(t).find(source('tag_value=none')), [])
  })

  test('finds the running ECS tasks with a tag, by cluster and family', async (t) => {
    const subnets = [await newSubnet('127.87.71.0/24')]
    const group = { GroupName: 'tasks', Description: 'tasks', VpcId }
    const securityGroups = [(await moto.call<{ GroupId: string }>('ec2', 'create_security_group', group)).GroupId]
    for (const clusterName of ['a', 'b']) await moto.call('ecs', 'create_cluster', { clusterName })
    for (const family of ['servers', 'others']) {
      const containerDefinitions = [{ name: 'consul', image: 'consul', memory: 128 }]
      await moto.call('ecs', 'register_task_definition', { family, containerDefinitions, networkMode: 'awsvpc' })
    }
    async function run(cluster: string, taskDefinition: string, value: string) {
      type Task = { taskArn: string; attachments: { details: { name: string; value: string }[] }[] }
      const { tasks } = await moto.call<{ tasks: Task[] }>('ecs', 'run_task', {
        cluster,
        taskDefinition,
        launchType: 'FARGATE',
        tags: [{ key: 'consul role', value }],
        networkConfiguration: { awsvpcConfiguration: { subnets, securityGroups } },
      })
      const { taskArn, attachments } = tasks[0]!
      return { taskArn, address: attachments[0]!.details.find(({ name }) => name === 'privateIPv4Address')!.value }
    }
    const [a, b, c] = [
      await run('a', 'servers', 'task'),
      await run('b', 'servers', 'task'),
      await run('b', 'others', 'task'),
    ]
    await run('a', 'servers', 'other')
    await moto.call('ecs', 'stop_task', { cluster: 'a', task: (await run('a', 'servers', 'task')).taskArn })
    const find = (args: string) => fixture(t).find(source(`service=ecs tag_value=task ${args}`))
    assert.deepEqual(await find(''), [a.address, b.address, c.address].sort())
    assert.deepEqual(await find('ecs_cluster=b'), [b.address, c.address].sort())
    assert.deepEqual(await find('ecs_family=servers'), [a.address, b.address].sort())
    assert.match(await fixture(t).failure(source('service=ecs ecs_cluster=none')), /ClusterNotFoundException/)
  })

  test('fails with a wrong key, or without the permission', async (t) => {
    const unprivileged = await moto.createUser('unprivileged', ['s3:GetObject'])
    const wrongKey = { ...user, secretAccessKey: 'wrong' }
    for (const service of ['ec2', 'ecs']) {
      const failure = (keys: MotoUser) => fixture(t, keys).failure(source(`service=${service}`))
      assert.match(await failure(wrongKey), /failed with status 40[13]/)
      assert.match(await failure(unprivileged), /failed with status 403/)
    }
  })

  test("signatures equal botocore's", async () => {
    const keys = { accessKeyId: 'AKID', secretAccessKey: 'a/b+c', sessionToken: 'the/session+token=' }
    for (const [service, region, signingRegion, endpoint] of [
      ['sts', 'aws-global', 'us-east-1', ''],
      ['iam', 'cn-northwest-1', 'cn-north-1', ''],
      ['ec2', 'eu-west-1', 'eu-west-1', 'https://proxy.test:8443/a b/c'],
    ] as const) {
      // Nothing is sent.
      const deps = { host: loopbackHost().host, env: awsEnvironment() }
      const aws = await openAws(deps, { ...keys, region, endpoints: { [service]: endpoint } })
      const request = await aws.sign(service, 'Action', { Name: 'a b&é*~' }, { 'X-Server-ID': ' two  words ' })
      const expected = await moto.signature(request, service, signingRegion, keys.secretAccessKey)
      assert.equal(request.headers.authorization!.split('Signature=')[1], expected, request.url)
    }
  })

  test("a client agent joins with only a tag, through its instance's role and region", async (t) => {
    const Statement = [{ Effect: 'Allow', Action: ACTIONS, Resource: '*' }]
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement })
    const role = { RoleName: 'agent', AssumeRolePolicyDocument: '{}' }
    const { Role } = await moto.call<{ Role: { Arn: string } }>('iam', 'create_role', role)
    await moto.call('iam', 'put_role_policy', { RoleName: 'agent', PolicyName: 'join', PolicyDocument })
    type Assumed = { Credentials: Record<'AccessKeyId' | 'SecretAccessKey' | 'SessionToken', string> }
    const session = { RoleArn: Role.Arn, RoleSessionName: 'i-0123' }
    const { AccessKeyId, SecretAccessKey, SessionToken } = (await moto.call<Assumed>('sts', 'assume_role', session))
      .Credentials
    const keys = { accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey, sessionToken: SessionToken }
    const metadata = await startMock(instanceMetadata({ role: { ...keys, expiresAt: Date.now() + 3_600_000 } }))
    const cluster = secured()
    t.after(() => Promise.all([cluster.stop(), metadata.close()]))

    // EC2 returns no port, so both agents have the same ports, each on its own address.
    const address = '127.87.70.10'
    await launch('server', { SubnetId: await newSubnet('127.87.70.0/24'), PrivateIpAddress: address })
    const server = await cluster.start({ kind: 'ours', name: 'server', server: true, expect: 1, address })
    const client = await cluster.start({
      kind: 'ours',
      name: 'client',
      address: '127.87.70.11',
      serfLanPort: server.ports.serfLan,
      settings: {
        retry_join: ['provider=aws tag_key="consul role" tag_value=server'],
        retry_interval: '200ms',
        log_level: 'trace',
      },
      env: awsEnvironment(moto.url, metadata.url),
    })
    await cluster.until(
      'the client is in the catalog',
      async () => (await client.must('GET', '/v1/catalog/node/client')) !== null,
    )
    for (const secret of [SecretAccessKey, SessionToken]) assert.ok(!client.agent.output().includes(secret))
  })
})
