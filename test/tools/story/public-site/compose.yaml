name: site
services:
  web:
    build: web
    init: true
    x-flotilla: { routes: [www.example.test, example.test], port: 8080 }
