/** A server of Socket.IO with a room for each topic: `socket-io.ts PORT`. */
import { createServer } from 'node:http'
import { Server } from 'socket.io'

const rooms = new Server(createServer().listen(Number(process.argv[2]), '127.0.0.1'))
rooms.on('connection', (socket) => {
  socket.on('join', (topic: string, done: () => void) => {
    void socket.join(topic)
    done()
  })
  socket.on('send', (topic: string, body: string) => rooms.to(topic).emit('message', body))
})
