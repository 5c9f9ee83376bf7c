// @isolated
/** Tests commands that need a newer machine version than the one in force. */
import { expect, it } from 'vitest'
import { Client } from '../../client/client.ts'
import { withClient } from '../../node/cli/connect/connect.ts'
import { MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

/** A command that waited for the upgrade would make the test hang. */
const HOUR_MS = 3_600_000

it("A command's client fails without waiting for an upgrade, and names the node that prevents it", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ machineVersionMax: MACHINE_VERSION_MIN }, 1))
  const command = withClient({ server: [mesh.url('n1')] }, (client) =>
    Client.sessionOf(client).machineVersion.until(MACHINE_VERSION, 'such feature', HOUR_MS),
  )
  await expect(command).rejects.toMatchObject({
    code: 'Unsupported',
    message: expect.stringMatching(/^the cluster has no such feature yet: n1 /),
  })
})
