/** A node of `meshmq/testing`, for tests that need no process, port, disk or second node. */
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from './close-after-test.ts'

/** Starts a node in memory, whose time stands still until `advance` moves it. It is closed after the test. */
export async function startInMemory(): Promise<TestMesh> {
  return closeAfterTest(await TestMesh.start())
}
