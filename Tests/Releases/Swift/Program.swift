/// The examples extend this type with their effects, read models and routes.
enum Program {}
