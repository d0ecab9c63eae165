import { Service } from './service.ts'

// The service as a program for another namespace: `far-service.ts <host> <port>`.
new Service().server.listen(Number(process.argv[3]), process.argv[2])
