from leasehold import Client, Worker

worker = Worker("first")

@worker.on("greet")
async def greet(name: str) -> str:
    return f"Hello, {name}"

Client().submit("greet", "Ada")
worker.run()
